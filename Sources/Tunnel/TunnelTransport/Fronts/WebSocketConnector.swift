import Addresses
import NIOCore
import NIOTLS
import Support
import TLSAPI
import TunnelWire

/// Builds the connector that speaks with a front on the one that reaches it.
package typealias LinkFront = @Sendable (any LinkConnector) -> any LinkConnector

/// Opens a WebSocket through a front that ends TLS. The link's own TLS runs inside, so the front sees only ciphertext.
package struct WebSocketConnector: LinkConnector {
    /// Appends handlers that encrypt the connection, verify the front, and fire `TLSUserEvent.handshakeCompleted`.
    package typealias AddTLS = @Sendable (ChannelPipeline.SynchronousOperations) throws -> Void

    private static let mostRedirects = 3

    private let base: any LinkConnector
    private let url: HostPort
    private let headers: [String: Secret]
    private let addTLS: AddTLS

    /// - Parameter headers: added to the request, by name.
    package init(base: any LinkConnector, url: HostPort, headers: [String: Secret], addTLS: @escaping AddTLS) {
        self.base = base
        self.url = url
        self.headers = headers
        self.addTLS = addTLS
    }

    package func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        self.open(self.url.webSocketPath ?? "/", request, redirects: 0)
    }

    private func open(_ path: String, _ request: ConnectorRequest, redirects: Int) -> EventLoopFuture<any Channel> {
        self.upgrade(path, request).flatMapError { error in
            guard let redirect = error as? Redirect else { return request.eventLoop.makeFailedFuture(error) }
            guard redirects < Self.mostRedirects else {
                let reason =
                    "the front redirects more than \(Self.mostRedirects) times: check the path, and the front's rules for it"
                return request.eventLoop.makeFailedFuture(HandshakeError(.disconnected, reason))
            }
            return self.open(redirect.path, request, redirects: redirects + 1)
        }
    }

    private func upgrade(_ path: String, _ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        self.base.connect(request).flatMapErrorThrowing { error in
            var error = HandshakeError(connecting: error)
            // The refusal comes from the front, so it does not show that the server and its sessions are gone.
            error.isConnectionRefused = false
            throw error
        }.flatMap { channel in
            let opened = channel.eventLoop.makePromise(of: (any Channel).self)
            let handler = UpgradeHandler(
                url: self.url, path: path, headers: self.headers, limit: request.handshakeTimeout, opened)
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

/// The front wants the request repeated with another path.
private struct Redirect: Error {
    let path: String
}

/// Drives the client's opening handshake, then replaces itself with a `WebSocketStream`.
private final class UpgradeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let handshake = WebSocketHandshake()
    private let url: HostPort
    private let path: String
    private let request: HTTPHead
    private let limit: TimeAmount
    /// Nil once the handshake is over.
    private var opened: EventLoopPromise<any Channel>?
    private var timer: Scheduled<Void>?
    private var received = ByteBuffer()
    private var parser = HTTPHead.Parser()

    init(url: HostPort, path: String, headers: [String: Secret], limit: TimeAmount, _ opened: EventLoopPromise<any Channel>) {
        self.url = url
        self.path = path
        self.request = self.handshake.request(authority: url.authority, path: path, adding: headers)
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
        self.received.writeImmutableBuffer(self.unwrapInboundIn(data))
        do {
            guard let response = try self.parser.read(from: &self.received) else { return }
            if let path = try WebSocketHandshake.redirect(in: response, from: self.url, path: self.path) {
                self.fail(Redirect(path: path), context)
                return
            }
            try self.handshake.verify(response)
            try WebSocketStream.add(to: context.pipeline.syncOperations, as: .client)
        } catch let error as WireError {
            self.fail(HandshakeError(.malformed, "the front's answer is not HTTP: \(error.detail)"), context)
            return
        } catch {
            self.errorCaught(context: context, error: error)
            return
        }
        self.opened.take()?.succeed(context.channel)
        if self.received.readableBytes > 0 { context.fireChannelRead(NIOAny(self.received)) }
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let reason = (error as? TLSError)?.description ?? "cannot open a WebSocket: \(LinkError.text(error))"
        self.fail(error as? HandshakeError ?? HandshakeError(.tls, reason), context)
    }

    private func fail(_ error: any Error, _ context: ChannelHandlerContext) {
        guard let opened = self.opened.take() else { return }
        context.close(promise: nil)
        opened.fail(error)
    }
}
