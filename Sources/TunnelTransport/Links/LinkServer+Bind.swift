import NIOCore
import NIOPosix

extension LinkServer {
    /// Listens on `host:port`. Accepted connections are spread over the loops until their ClientHello selects one.
    ///
    /// - Parameter inherited: an already listening socket to use instead.
    package func bind(
        host: String, port: Int, inherited: CInt? = nil, group: MultiThreadedEventLoopGroup
    ) -> EventLoopFuture<any Channel> {
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 4_096)
            .linkChildOptions()
            .childChannelOption(.autoRead, value: false)
            .pausingWhenLowOnDescriptors(counting: self.metrics.acceptPauses) { channel in
                try channel.pipeline.syncOperations.addHandler(EntryHandler(server: self))
            }
        return inherited.map { bootstrap.withBoundSocket($0) } ?? bootstrap.bind(host: host, port: port)
    }
}
