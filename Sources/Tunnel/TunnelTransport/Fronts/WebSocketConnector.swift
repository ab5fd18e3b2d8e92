import NIOCore
import NIOTLS
import TLSAPI
import TunnelWire

/// Builds the connector that speaks with a front on the one that reaches it.
package typealias LinkFront = @Sendable (any LinkConnector) -> any LinkConnector

/// Opens a WebSocket through a front that ends TLS. The link's own TLS runs inside, so the front sees only ciphertext.
package struct WebSocketConnector: LinkConnector {
    /// Appends handlers that encrypt the connection, verify the front, and fire `TLSUserEvent.handshakeCompleted`.
    package typealias AddTLS = @Sendable (ChannelPipeline.SynchronousOperations) throws -> Void

    private let base: any LinkConnector
    private let authority: String
    private let path: String
    private let addTLS: AddTLS

    /// - Parameter authority: the host and port as the URL has them.
    package init(base: any LinkConnector, authority: String, path: String, addTLS: @escaping AddTLS) {
        self.base = base
        self.authority = authority
        self.path = path
        self.addTLS = addTLS
    }

    package func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        self.base.connect(request).flatMapErrorThrowing { error in
            var error = HandshakeError(connecting: error)
            // It is the front that refuses, which does not show that the server and its sessions are gone.
            error.isConnectionRefused = false
            throw error
        }.flatMap { channel in
            let opened = channel.eventLoop.makePromise(of: (any Channel).self)
            let handler = UpgradeHandler(authority: self.authority, path: self.path, limit: request.handshakeTimeout, opened)
            do {
                try self.addTLS(channel.pipeline.syncOperations)
                try channel.pipeline.syncOperations.addHandler(handler)
            } catch {
                channel.close(promise: nil)
                opened.fail(HandshakeError(.tls, "\(error)"))
            }
            return opened.futureResult
        }
    }
}

/// Drives the client's opening handshake, then replaces itself with a `WebSocketStream`.
private final class UpgradeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let handshake = WebSocketHandshake()
    private let request: HTTPHead
    private let limit: TimeAmount
    /// Nil once the handshake is over.
    private var opened: EventLoopPromise<any Channel>?
    private var timer: Scheduled<Void>?
    private var received = ByteBuffer()

    init(authority: String, path: String, limit: TimeAmount, _ opened: EventLoopPromise<any Channel>) {
        self.request = self.handshake.request(authority: authority, path: path)
        self.limit = limit
        self.opened = opened
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.timer = context.eventLoop.assumeIsolated().scheduleTask(in: self.limit) {
            self.fail(HandshakeError(.timeout, "the front did not open a WebSocket within \(self.limit.text)"), context)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.timer?.cancel()
        self.opened.take()?.fail(HandshakeError(.disconnected, "the front closed the connection before it opened a WebSocket"))
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else { return }
        context.writeAndFlush(NIOAny(self.request.encoded), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.opened != nil else { return }
        let searched = self.received.readableBytes
        self.received.writeImmutableBuffer(self.unwrapInboundIn(data))
        do {
            guard let response = try HTTPHead.read(from: &self.received, searched: searched) else { return }
            try self.handshake.verify(response)
            try WebSocketStream.add(to: context.pipeline.syncOperations, as: .client)
        } catch let error as WireError {
            return self.fail(HandshakeError(.malformed, "the front's answer is not HTTP: \(error.detail)"), context)
        } catch {
            return self.errorCaught(context: context, error: error)
        }
        self.opened.take()?.succeed(context.channel)
        if self.received.readableBytes > 0 { context.fireChannelRead(NIOAny(self.received)) }
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let reason = (error as? TLSError)?.description ?? "cannot open a WebSocket: \(LinkError.text(error))"
        self.fail(error as? HandshakeError ?? HandshakeError(.tls, reason), context)
    }

    private func fail(_ error: HandshakeError, _ context: ChannelHandlerContext) {
        guard let opened = self.opened.take() else { return }
        context.close(promise: nil)
        opened.fail(error)
    }
}
