import Addresses
import FoundationEssentials
import NIOCore
import TunnelWire

/// Connects through an HTTP or SOCKS5 proxy, which resolves the server's name. Nothing of it stays in the pipeline.
struct ProxyConnector: LinkConnector {
    let proxy: ProxyURL

    func connect(_ request: ConnectorRequest) -> EventLoopFuture<any Channel> {
        var toProxy = request
        (toProxy.host, toProxy.port) = (self.proxy.address.host.description, self.proxy.address.port)
        return TCPConnector().connect(toProxy).flatMap { channel in
            let handler = ProxyHandler(self.handshake(for: request), timeout: request.handshakeTimeout, on: channel.eventLoop)
            do { try channel.pipeline.syncOperations.addHandler(handler) } catch { handler.connected.fail(error) }
            return handler.connected.futureResult
        }.flatMapErrorThrowing { error in
            // Never `isConnectionRefused`: neither a refusal by the proxy nor one that it reports shows that the server is gone.
            var failure = HandshakeError(.disconnected, "proxy \(self.proxy): \(ConnectFailure(error).reason)")
            failure.isConnectFailure = true
            throw failure
        }
    }

    private func handshake(for request: ConnectorRequest) -> ProxyHandshake {
        let port = UInt16(clamping: request.port)
        let credentials = self.proxy.user.map { (user: $0, password: self.proxy.password?.reveal() ?? "") }
        switch self.proxy.scheme {
        case .socks5: return ProxyHandshake(socksTo: request.host, port: port, credentials: credentials)
        case .http:
            let basic = credentials.map { Data("\($0.user):\($0.password)".utf8).base64EncodedString() }
            return ProxyHandshake(httpTo: request.host, port: port, basicCredentials: basic)
        }
    }
}

/// Drives a `ProxyHandshake` on an active channel, then removes itself.
private final class ProxyHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let connected: EventLoopPromise<any Channel>
    private var handshake: ProxyHandshake
    private let timeout: TimeAmount
    /// Nil once the exchange is over.
    private var timer: Scheduled<Void>?

    init(_ handshake: ProxyHandshake, timeout: TimeAmount, on eventLoop: any EventLoop) {
        self.handshake = handshake
        self.timeout = timeout
        self.connected = eventLoop.makePromise()
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.timer = context.eventLoop.assumeIsolated().scheduleTask(in: self.timeout) {
            self.errorCaught(context: context, error: ProxyHandshake.Failure("no answer within \(self.timeout.text)"))
        }
        context.writeAndFlush(self.wrapOutboundOut(self.handshake.firstMessage), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.timer != nil else { return }
        self.handshake.feed(self.unwrapInboundIn(data))
        do {
            while self.timer != nil {
                switch try self.handshake.next() {
                case .wait: return
                case .send(let bytes): context.writeAndFlush(self.wrapOutboundOut(bytes), promise: nil)
                case .connected(let unread): self.finish(context, unread: unread)
                }
            }
        } catch {
            self.errorCaught(context: context, error: error)
        }
    }

    private func finish(_ context: ChannelHandlerContext, unread: ByteBuffer) {
        self.timer.take()?.cancel()
        let channel = context.channel
        channel.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        self.connected.succeed(channel)
        // Only something other than a gotunnel server speaks first, which the handlers that were just added report.
        if unread.readableBytes > 0 { channel.pipeline.fireChannelRead(unread) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let timer = self.timer.take() else { return }
        timer.cancel()
        context.close(promise: nil)
        self.connected.fail(error)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.errorCaught(context: context, error: ProxyHandshake.Failure("it closed the connection; check its scheme and port"))
    }
}
