import NIOCore
import NIOPosix
import Synchronization
import TunnelWire

/// Accepts HTTP CONNECT requests from kube-apiserver's egress selector, on any of the server's event loops.
package struct ConnectListener: Sendable {
    /// Maximum concurrent connections. The apiserver keeps about one per node and webhook.
    private static let connectionLimit = 20_000
    private let channel: any Channel

    /// - Parameters:
    ///   - bind: binds the bootstrap to an address or to an already bound socket.
    ///   - delegates: one for each event loop of `group`.
    package static func start(
        access: EgressAccess, delegates: [NIOLoopBound<any ConnectDelegate>], group: any EventLoopGroup,
        metrics: TransportMetrics,
        bind: (ServerBootstrap) -> EventLoopFuture<any Channel>
    ) async throws -> ConnectListener {
        let connections = ConnectionCount()
        var bootstrap = ServerBootstrap(group: group).serverChannelOption(.backlog, value: 1_024)
        if case .certificates = access {
            bootstrap = bootstrap.serverChannelOption(.socketOption(.so_reuseaddr), value: 1).keepingAlive()
        }
        bootstrap = bootstrap.pausingWhenLowOnDescriptors(counting: metrics.acceptPauses) { channel in
            guard let delegate = delegates.first(where: { $0.eventLoop === channel.eventLoop })?.value else {
                throw ChannelError.ioOnClosedChannel
            }
            let source = channel.peerCredentials.map { "pid \($0.pid)" } ?? channel.remoteAddress?.shortText ?? "unknown"
            guard connections.admit(channel, limit: Self.connectionLimit) else {
                let error = ConnectError(503, "the egress listener has reached its limit of \(Self.connectionLimit) connections")
                delegate.rejected(error, source: source)
                throw error
            }
            try StreamOptions.apply(
                to: channel, StreamReadAllocator(pool: delegate.environment.pool, sizing: delegate.environment.sizing))
            if case .certificates(let tls, _) = access { try tls.addHandlers(to: channel.pipeline.syncOperations) }
            try channel.pipeline.syncOperations.addHandler(ConnectHandler(source: source, access: access, delegate: delegate))
        }
        return ConnectListener(channel: try await bind(bootstrap).get())
    }

    /// Stops accepting and returns a duplicate of the listening descriptor, so connections keep queueing for the next process.
    package func freeze() async -> CInt? {
        // Without it, the next process binds its own.
        let descriptor = try? await self.channel.eventLoop.submit { ListeningSocket.duplicate(self.channel) }.get()
        await self.close()
        return descriptor
    }

    // Fails only if the channel is already closed.
    package func close() async { try? await self.channel.close().get() }
}

private final class ConnectionCount: Sendable {
    private let count = Atomic(0)

    func admit(_ channel: any Channel, limit: Int) -> Bool {
        channel.closeFuture.whenComplete { _ in self.count.subtract(1, ordering: .relaxed) }
        return self.count.add(1, ordering: .relaxed).newValue <= limit
    }
}
