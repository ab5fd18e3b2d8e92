import NIOCore
import NIOPosix

/// Options of the local connections of streams. NIO's bootstraps set TCP_NODELAY by themselves.
enum StreamOptions {
    /// The kernel's receive buffer on loopback, in bytes: bounds what a closing socket can make us read at once. Elsewhere the kernel
    /// sizes it, because a fixed one allows only that many bytes in each round trip.
    static let receiveBuffer = 256 << 10

    /// TCP's keepalive (tcp(7)): after 30 s of silence three probes, 10 s apart.
    ///
    /// Programs that set their own notice nothing: the kernel at their end of the tunnel answers it. Without this one, the connection
    /// of a host that has lost its power, its stream and whatever serves it would stay for ever.
    static let keepalive: [(option: ChannelOptions.Types.SocketOption, value: Int)] = [
        (.socketOption(.so_keepalive), 1),
        // TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT of <linux/tcp.h>.
        (.tcpOption(NIOBSDSocket.Option(rawValue: 4)), 30), (.tcpOption(NIOBSDSocket.Option(rawValue: 5)), 10),
        (.tcpOption(NIOBSDSocket.Option(rawValue: 6)), 3),
    ]

    /// Sets what every stream's channel needs, from its initializer. All at once, because a bootstrap that is given
    /// options makes a future for each, which new connections pay for.
    static func apply(to channel: any Channel, _ allocator: StreamReadAllocator) throws {
        guard let options = channel.syncOptions else { return }
        try options.setOption(.autoRead, value: false)
        try options.setOption(.allowRemoteHalfClosure, value: true)
        try options.setOption(.maxMessagesPerRead, value: 1)
        try options.setOption(.recvAllocator, value: allocator)
    }
}

extension ServerBootstrap {
    /// What is accepted has the keepalive of the socket that it was accepted on.
    func keepingAlive() -> ServerBootstrap {
        StreamOptions.keepalive.reduce(self) { $0.serverChannelOption($1.option, value: $1.value) }
    }
}
