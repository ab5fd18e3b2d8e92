import NIOCore
import NIOHTTP1

/// Performs exchanges one at a time on an HTTP/1.1 connection or an HTTP/2 stream.
final class ExchangeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPClientResponsePart

    private var queue: [Exchange]
    private var current: Exchange?
    private let closesAfterResponse: Bool
    private var context: ChannelHandlerContext?

    /// - Parameter closesAfterResponse: false for a kept-alive connection, and for a stream, which closing would reset.
    init(_ exchange: Exchange, closesAfterResponse: Bool) {
        self.queue = [exchange]
        self.closesAfterResponse = closesAfterResponse
    }

    func enqueue(_ exchange: Exchange) {
        self.queue.append(exchange)
        self.advance()
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.advance()
    }

    func channelActive(context: ChannelHandlerContext) {
        self.advance()
        context.fireChannelActive()
    }

    private func advance() {
        guard let context, context.channel.isActive, self.current == nil else { return }
        self.queue.removeAll(where: \.hasEnded)
        guard !self.queue.isEmpty else { return }
        let exchange = self.queue.removeFirst()
        self.current = exchange
        // A connection with half an exchange on it cannot be reused.
        exchange.abandon = { context.close(promise: nil) }
        exchange.writeRequest(to: context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = self.unwrapInboundIn(data)
        self.current?.read(part)
        guard case .end = part else { return }
        self.current = nil
        if self.closesAfterResponse { context.close(promise: nil) } else { self.advance() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(FailureText.closedEarly)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.fail(FailureText.of(error))
        context.close(promise: nil)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.fail(FailureText.closedEarly)
        self.context = nil
    }

    func fail(_ why: String) {
        let all = (self.current.map { [$0] } ?? []) + self.queue
        (self.current, self.queue) = (nil, [])
        for exchange in all { exchange.end(why) }
    }
}
