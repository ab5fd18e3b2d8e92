import NIOCore
import NIOHTTP1
import NIOHTTP2
import NIOSSL

/// Opens TLS connections to an apiserver. Bound to its event loop.
final class Dialer {
    let loop: any EventLoop
    private let address: SocketAddress
    private let http1: NIOSSLContext
    private let http2: NIOSSLContext
    private let timeout: TimeAmount
    private let onDamage: (_ http: String, IntegrityError) -> Void

    init(
        to address: SocketAddress, timeout: TimeAmount, loop: any EventLoop,
        onDamage: @escaping (_ http: String, IntegrityError) -> Void
    ) throws {
        self.onDamage = onDamage
        self.address = address
        self.timeout = timeout
        self.loop = loop
        self.http1 = try Sockets.clientTLS(protocol: "http/1.1")
        self.http2 = try Sockets.clientTLS(protocol: "h2")
    }

    private func connect(
        _ tls: NIOSSLContext, _ configure: @escaping (ChannelPipeline.SynchronousOperations) throws -> Void
    ) -> EventLoopFuture<any Channel> {
        let http = tls === self.http2 ? "2" : "1.1"
        return Sockets.client(on: self.loop, timeout: self.timeout) { pipeline in
            try pipeline.addHandlers(
                NIOSSLClientHandler(context: tls, serverHostname: nil), TLSIntegrityHandler { self.onDamage(http, $0) })
            try configure(pipeline)
        }.connect(to: self.address)
    }

    /// An HTTP/1.1 connection.
    func connect(_ handler: any ChannelInboundHandler) -> EventLoopFuture<any Channel> {
        self.connect(self.http1) { pipeline in
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(handler)
        }
    }

    /// An HTTP/1.1 connection that is upgraded to a pattern stream.
    func connect(exec handler: PatternHandler, onFailure: @escaping (String) -> Void) {
        let upgrader = ExecClientUpgrader(handler: NIOLoopBound(handler, eventLoop: self.loop))
        let request = NIOLoopBound(ExecRequest(onFailure), eventLoop: self.loop)
        self.connect(self.http1) { pipeline in
            // The acceptor's header may arrive in the same read as the 101 response.
            try pipeline.addHTTPClientHandlers(
                leftOverBytesStrategy: .forwardBytes,
                withClientUpgrade: (
                    upgraders: [upgrader],
                    completionHandler: { context in context.pipeline.syncOperations.removeHandler(request.value, promise: nil) }
                ))
            try pipeline.addHandler(request.value)
        }.assumeIsolated().whenFailure { onFailure(FailureText.of($0)) }
    }

    func connectHTTP2(_ keepalive: HTTP2Keepalive) -> EventLoopFuture<(any Channel, NIOHTTP2Handler.StreamMultiplexer)> {
        let multiplexer = NIOLoopBoundBox.makeBoxSendingValue(NIOHTTP2Handler.StreamMultiplexer?.none, eventLoop: self.loop)
        return self.connect(self.http2) { pipeline in
            try pipeline.addHandler(keepalive.activityHandler)
            multiplexer.value = try pipeline.configureHTTP2Pipeline(
                mode: .client, connectionConfiguration: FlowControl.client.connection,
                streamConfiguration: FlowControl.client.stream
            ) { $0.eventLoop.makeSucceededVoidFuture() }
            try pipeline.addHandler(keepalive)
        }.flatMapThrowing { channel in
            guard let multiplexer = multiplexer.value else { throw ChannelError.alreadyClosed }
            return (channel, multiplexer)
        }
    }
}

/// Requests the upgrade, and is removed from the pipeline when it succeeds.
private final class ExecRequest: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPClientResponsePart

    private var onFailure: ((String) -> Void)?

    init(_ onFailure: @escaping (String) -> Void) { self.onFailure = onFailure }

    func channelActive(context: ChannelHandlerContext) {
        context.sendGet(ApiPath.exec, headers: ["host": "apiserver", "content-length": "0"])
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .head(let head) = self.unwrapInboundIn(data) { self.fail("status \(head.status.code)", context) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(FailureText.closedEarly, context)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.fail(FailureText.of(error), context) }

    private func fail(_ why: String, _ context: ChannelHandlerContext) {
        guard let onFailure else { return }
        self.onFailure = nil
        onFailure(why)
        context.close(promise: nil)
    }
}

private struct ExecClientUpgrader: NIOHTTPClientProtocolUpgrader, Sendable {
    let handler: NIOLoopBound<PatternHandler>

    var supportedProtocol: String { ExecUpgrader.name }
    var requiredUpgradeHeaders: [String] { [] }

    func addCustom(upgradeRequestHeaders: inout HTTPHeaders) {}
    func shouldAllowUpgrade(upgradeResponse: HTTPResponseHead) -> Bool { true }

    func upgrade(context: ChannelHandlerContext, upgradeResponse: HTTPResponseHead) -> EventLoopFuture<Void> {
        context.eventLoop.makeCompletedFuture { try context.pipeline.syncOperations.addHandler(self.handler.value) }
    }
}
