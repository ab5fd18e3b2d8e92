import NIOCore
import NIOPosix

/// Socket options of every link.
enum LinkOptions {
    /// TCP_NOTSENT_LOWAT of <linux/tcp.h>.
    static let notSentLowWaterOption = ChannelOptions.Types.SocketOption(
        level: .tcp, name: NIOBSDSocket.Option(rawValue: 25))
    /// TCP_USER_TIMEOUT of <linux/tcp.h>, in milliseconds.
    static let userTimeoutOption = ChannelOptions.Types.SocketOption(
        level: .tcp, name: NIOBSDSocket.Option(rawValue: 18))
    /// SO_MAX_PACING_RATE of <asm-generic/socket.h>, in bytes per second; all bits set means no limit.
    static let pacingRateOption = ChannelOptions.Types.SocketOption(
        level: .socket, name: NIOBSDSocket.Option(rawValue: 47))
    static let unlimitedRate = -1
    static let waterMark = ChannelOptions.Types.WriteBufferWaterMark(
        low: UnsentBound().queue.lowerBound, high: UnsentBound().queue.upperBound)
    /// Reads per event, each up to 64 KiB. Responses are written after all of them.
    static let messagesPerRead: UInt = 4
    /// Do not retry a partial write: the send buffer is full, and the kernel signals when it has room.
    static let writeSpin: UInt = 0
    /// A link keeps its read buffer, so it starts with one that just holds a ClientHello.
    static let readAllocator = AdaptiveRecvByteBufferAllocator(minimum: 2_048, initial: 2_048, maximum: 65_536)
}

extension ClientBootstrap {
    func linkOptions() -> ClientBootstrap {
        self.channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(LinkOptions.notSentLowWaterOption, value: UnsentBound.range.upperBound)
            .linkBufferOptions()
    }

    /// The options that also apply to a socket pair.
    func linkBufferOptions() -> ClientBootstrap {
        self.channelOption(.writeBufferWaterMark, value: LinkOptions.waterMark)
            .channelOption(.maxMessagesPerRead, value: LinkOptions.messagesPerRead)
            .channelOption(.writeSpin, value: LinkOptions.writeSpin)
            .channelOption(.recvAllocator, value: LinkOptions.readAllocator)
    }
}

extension ServerBootstrap {
    func linkChildOptions() -> ServerBootstrap {
        self.childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(LinkOptions.notSentLowWaterOption, value: UnsentBound.range.upperBound)
            .childChannelOption(.writeBufferWaterMark, value: LinkOptions.waterMark)
            .childChannelOption(.maxMessagesPerRead, value: LinkOptions.messagesPerRead)
            .childChannelOption(.writeSpin, value: LinkOptions.writeSpin)
            .childChannelOption(.recvAllocator, value: LinkOptions.readAllocator)
    }
}
