import NIOCore
import NIOPosix

/// Options of the local connections of streams. NIO's bootstraps set TCP_NODELAY by themselves.
enum StreamOptions {
    /// The receive buffer size on loopback, in bytes. The kernel doubles it. It bounds what a stalled stream pins, and how much
    /// NIO reads at once from a closing socket. Elsewhere the kernel autotunes it, because a fixed size caps the bytes per round trip.
    static let receiveBuffer = 192 << 10

    /// TCP_NOTSENT_LOWAT, in bytes. Without it, a program that stops reading leaves megabytes in the kernel, outside the memory
    /// budget. It does not limit the bytes in flight, and so costs a distant target nothing.
    static let unsentLimit = 256 << 10

    /// TCP keepalive (tcp(7)): after 30 s of silence, three probes 10 s apart.
    ///
    /// A program's own keepalive does not cross the tunnel, because the kernel at its end answers it. Without ours, a connection
    /// from a machine that lost power would stay open for ever, along with its stream and its backend connection.
    static let keepalive: [(option: ChannelOptions.Types.SocketOption, value: Int)] = [
        (.socketOption(.so_keepalive), 1),
        // TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT of <linux/tcp.h>.
        (.tcpOption(NIOBSDSocket.Option(rawValue: 4)), 30), (.tcpOption(NIOBSDSocket.Option(rawValue: 5)), 10),
        (.tcpOption(NIOBSDSocket.Option(rawValue: 6)), 3),
    ]

    /// Sets the options of a stream's channel; call from its initializer. Bootstrap options would cost each new connection one
    /// future per option.
    static func apply(to channel: any Channel, _ allocator: StreamReadAllocator) throws {
        guard let options = channel.syncOptions else { return }
        try options.setOption(.autoRead, value: false)
        try options.setOption(.allowRemoteHalfClosure, value: true)
        try options.setOption(.maxMessagesPerRead, value: 1)
        try options.setOption(.recvAllocator, value: allocator)
    }
}

extension ServerBootstrap {
    /// Enables keepalive on the listener; accepted sockets inherit it.
    func keepingAlive() -> ServerBootstrap {
        StreamOptions.keepalive.reduce(self) { $0.serverChannelOption($1.option, value: $1.value) }
    }
}

extension ClientBootstrap {
    /// Connects from an address that may be another machine's. Needs CAP_NET_ADMIN.
    func bindTransparently(to source: SocketAddress) -> ClientBootstrap {
        // IP_TRANSPARENT, which also applies to IPv6; and IP_BIND_ADDRESS_NO_PORT, so that targets can share a port.
        self.channelOption(.ipOption(NIOBSDSocket.Option(rawValue: 19)), value: 1)
            .channelOption(.ipOption(NIOBSDSocket.Option(rawValue: 24)), value: 1).bind(to: source)
    }
}
