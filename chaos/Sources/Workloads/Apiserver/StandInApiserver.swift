import NIOCore
import NIOHTTP1
import NIOHTTP2
import NIOPosix
import NIOSSL
import NIOTLS

/// Stands in for kube-apiserver, with TLS, HTTP/2 and HTTP/1.1. Every payload is a `Pattern`, and all instances serve the same
/// data, so a watch can resume on any of them.
///
/// - `GET /readyz`
/// - `GET /api/v1/echo?id=ID`: 256 bytes
/// - `GET /api/v1/list?id=ID&blocks=N`: N × 16 KiB
/// - `GET /api/v1/watch?from=N`: the events after N, each when it is due
/// - `POST /api/v1/upload?id=ID`: verifies the body; status 422 if it is damaged
/// - `GET /api/v1/exec` with `Upgrade: gotunnel-exec`: a bidirectional pattern stream
/// - with a `StandInCluster`, the lists and watches of its objects
package final class StandInApiserver: Sendable {
    package let address: SocketAddress
    private let group: MultiThreadedEventLoopGroup

    /// - Parameter interval: the time between two watch events.
    package init(listen: SocketAddress, interval: TimeAmount, recorder: Recorder, cluster: StandInCluster? = nil) async throws {
        let protocols: [String] = ["h2", "http/1.1"]
        let tls: NIOSSLContext =
            if let cluster {
                try Sockets.serverTLS(certificatePEM: cluster.certificatePEM, keyPEM: cluster.keyPEM, protocols: protocols)
            } else {
                try Sockets.serverTLS(name: recorder.who, protocols: protocols)
            }
        let clock = EventClock(interval: interval)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        self.group = group
        do {
            let server = try await loop.submit { NIOLoopBound(ServerSide(recorder, cluster: cluster, on: loop), eventLoop: loop) }
                .get()
            self.address = try await Sockets.listen(on: listen, loop: loop) { channel in
                let negotiation = ApplicationProtocolNegotiationHandler { result, channel in
                    channel.eventLoop.makeCompletedFuture {
                        try (result == .negotiated("h2") ? Self.serveHTTP2 : Self.serveHTTP1)(channel, server, clock)
                    }
                }
                try channel.pipeline.syncOperations.addHandlers(
                    NIOSSLServerHandler(context: tls), TLSIntegrityHandler { recorder.record(.get, "TLS", $0) }, negotiation)
            }
        } catch {
            try? await group.shutdownGracefully()
            throw error
        }
    }

    /// Closes the listener and every connection.
    package func stop() async throws { try await self.group.shutdownGracefully() }

    private static func serveHTTP2(_ channel: any Channel, _ server: NIOLoopBound<ServerSide>, _ clock: EventClock) throws {
        _ = try channel.pipeline.syncOperations.configureHTTP2Pipeline(
            mode: .server, connectionConfiguration: FlowControl.server.connection, streamConfiguration: FlowControl.server.stream
        ) { stream in
            stream.eventLoop.makeCompletedFuture {
                try stream.pipeline.syncOperations.addHandlers(
                    HTTP2FramePayloadToHTTP1ServerCodec(), ApiHandler(server.value, clock: clock, http: "2"))
            }
        }
    }

    private static func serveHTTP1(_ channel: any Channel, _ server: NIOLoopBound<ServerSide>, _ clock: EventClock) throws {
        let handler = NIOLoopBound(ApiHandler(server.value, clock: clock, http: "1.1"), eventLoop: channel.eventLoop)
        try channel.pipeline.syncOperations.configureHTTPServerPipeline(
            withServerUpgrade: (
                upgraders: [ExecUpgrader(server: server.value)],
                completionHandler: { context in context.pipeline.syncOperations.removeHandler(handler.value, promise: nil) }
            ))
        try channel.pipeline.syncOperations.addHandler(handler.value)
    }
}

/// Upgrades an HTTP/1.1 connection to a pattern stream.
struct ExecUpgrader: HTTPServerProtocolUpgrader {
    static let name = "gotunnel-exec"
    let server: ServerSide

    var supportedProtocol: String { Self.name }
    var requiredUpgradeHeaders: [String] { [] }

    func buildUpgradeResponse(
        channel: any Channel, upgradeRequest: HTTPRequestHead, initialResponseHeaders: HTTPHeaders
    ) -> EventLoopFuture<HTTPHeaders> { channel.eventLoop.makeSucceededFuture(initialResponseHeaders) }

    func upgrade(context: ChannelHandlerContext, upgradeRequest: HTTPRequestHead) -> EventLoopFuture<Void> {
        context.eventLoop.makeCompletedFuture { try context.pipeline.syncOperations.addHandler(self.server.execHandler()) }
    }
}
