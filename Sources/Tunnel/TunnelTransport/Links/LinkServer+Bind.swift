import NIOCore
import NIOPosix

extension LinkServer {
    /// Listens on `host:port`. Accepted connections are spread over the loops until their ClientHello selects one.
    ///
    /// - Parameters:
    ///   - inherited: an already listening socket to use instead.
    ///   - isTrustedFront: whether a connection from this address may report the source of its link.
    package func bind(
        host: String, port: Int, inherited: CInt? = nil, group: MultiThreadedEventLoopGroup,
        isTrustedFront: @escaping @Sendable (SocketAddress) -> Bool = { _ in false }
    ) -> EventLoopFuture<any Channel> {
        self.bind(host: host, port: port, inherited: inherited, on: group) {
            PrefaceHandler(recordingIn: $0, isTrustedFront: isTrustedFront)
        }
    }

    /// Listens on a worker, for the links of other workers and for the servers' spare connections.
    package func bind(
        host: String, port: Int, inherited: CInt?, pool: NIOLoopBound<DialledConnectionPool>
    ) -> EventLoopFuture<any Channel> {
        self.bind(host: host, port: port, inherited: inherited, on: pool.eventLoop) { _ in pool.value.makeHandler() }
    }

    private func bind(
        host: String, port: Int, inherited: CInt?, on group: any EventLoopGroup,
        firstHandler: @escaping @Sendable (OriginHandler) -> any ChannelHandler
    ) -> EventLoopFuture<any Channel> {
        var bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 4_096)
            .linkChildOptions()
            .childChannelOption(.autoRead, value: false)
            .pausingWhenLowOnDescriptors(counting: self.metrics.acceptPauses) { channel in
                let origin = OriginHandler()
                try channel.pipeline.syncOperations.addHandlers(firstHandler(origin), origin, EntryHandler(server: self))
            }
        // So that it takes IPv4 too, whatever the sysctl bindv6only says.
        if host == "::", inherited == nil {
            bootstrap = bootstrap.serverChannelOption(
                ChannelOptions.Types.SocketOption(level: .ipv6, name: .ipv6_v6only), value: 0)
        }
        if let inherited { return bootstrap.withBoundSocket(inherited) }
        do {
            return bootstrap.bind(to: try SocketAddress(listeningAt: host, port: port))
        } catch {
            return group.any().makeFailedFuture(error)
        }
    }

    /// Accepts a link that a peer forwards from `source`, and takes over `socket`, one end of a socket pair.
    package func accept(forwarded socket: NIOBSDSocket.Handle, source: SocketAddress?, on loop: any EventLoop) {
        self.open(socket, origin: LinkOrigin(source: source, carrier: .peer), on: loop) { channel in
            try channel.pipeline.syncOperations.addHandler(EntryHandler(server: self))
        }
        .whenFailure {
            self.failed(HandshakeError(.disconnected, ConnectFailure($0).reason), address: source?.shortText ?? "unknown")
        }
    }
}
