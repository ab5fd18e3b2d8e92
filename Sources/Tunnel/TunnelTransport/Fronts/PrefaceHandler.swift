import NIOCore
import TunnelWire

/// The first handler of a connection to the link port. It takes a front's PROXY header and WebSocket request out of the stream,
/// records the link's origin, and removes itself. The `EntryHandler` after it owns the handshake slot and the timeout.
final class PrefaceHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let record: OriginHandler
    private let isTrustedFront: (SocketAddress) -> Bool
    /// Nil after the last part or an error.
    private var preface: LinkPreface? = LinkPreface()

    /// - Parameter isTrustedFront: whether this address may report the source of a link.
    init(recordingIn record: OriginHandler, isTrustedFront: @escaping (SocketAddress) -> Bool) {
        self.record = record
        self.isTrustedFront = isTrustedFront
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.preface?.feed(self.unwrapInboundIn(data))
        do {
            while let part = try self.preface?.next() {
                switch part {
                case .proxy(let header): try self.accept(header, context)
                case .request(let head, let rest): try self.upgrade(head, rest: rest, context)
                case .link(let bytes): self.leave(passingOn: bytes, context)
                }
            }
        } catch let error as WireError {
            self.fail(HandshakeError(.tls, "invalid PROXY header or HTTP request: \(error.detail)"), context)
        } catch {
            self.fail(error, context)
        }
    }

    /// Whether the current source may name another. After a PROXY header, that is the source which the header named.
    private func trustsSource(_ context: ChannelHandlerContext) -> Bool {
        context.channel.linkOrigin.source.map(self.isTrustedFront) ?? false
    }

    private func accept(_ header: ProxyHeader, _ context: ChannelHandlerContext) throws {
        guard self.trustsSource(context) else {
            throw HandshakeError(.tls, "a PROXY header from an address that is not in server.proxy_protocol_from")
        }
        if let source = header.source { self.changeSource(to: source, context) }
    }

    private func changeSource(to source: SocketAddress, _ context: ChannelHandlerContext) {
        self.record.origin = LinkOrigin(source: source, carrier: context.channel.linkOrigin.carrier)
        context.fireUserInboundEventTriggered(OriginHandler.SourceChanged())
    }

    /// Any other request is closed without an answer, like everything else that is not a link.
    private func upgrade(_ request: HTTPHead, rest: ByteBuffer, _ context: ChannelHandlerContext) throws {
        guard let response = WebSocketHandshake.response(to: request, on: context.channel) else {
            throw HandshakeError(
                .tls, "an HTTP request that is not a WebSocket upgrade: a front must pass on the Upgrade and Connection headers")
        }
        context.writeAndFlush(NIOAny(response.encoded), promise: nil)
        try WebSocketStream.add(to: context.pipeline.syncOperations, as: .server, position: .after(self))
        self.record.origin = LinkOrigin(source: context.channel.linkOrigin.source, carrier: .webSocket)
        if self.trustsSource(context), let source = request.forwardedFor { self.changeSource(to: source, context) }
        self.leave(passingOn: rest, context)
    }

    private func leave(passingOn bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        self.preface = nil
        if bytes.readableBytes > 0 { context.fireChannelRead(NIOAny(bytes)) }
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    private func fail(_ error: any Error, _ context: ChannelHandlerContext) {
        self.preface = nil
        context.fireErrorCaught(error)
    }
}
