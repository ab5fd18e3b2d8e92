import HTTPTypes
import NIOCore
import NIOHTTPTypes

/// Closes a connection that takes too long: to ask, to finish asking, to read the answer. How long the daemon takes to answer is
/// not its business.
final class RequestDeadlineHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    private let limits: AdminLimits
    /// While a request is awaited, or arrives.
    private var asking: Scheduled<Void>?
    /// While an answer is on its way. A timer of its own: whoever does not read may still ask.
    private var answering: Scheduled<Void>?
    /// Requests that have begun and are not answered.
    private var unanswered = 0

    init(limits: AdminLimits) {
        self.limits = limits
    }

    func handlerAdded(context: ChannelHandlerContext) {
        asking = closing(context, in: limits.idle)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        cancel()
    }

    func channelInactive(context: ChannelHandlerContext) {
        cancel()
        context.fireChannelInactive()
    }

    private func cancel() {
        asking?.cancel()
        answering?.cancel()
        (asking, answering) = (nil, nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head:
            unanswered += 1
            asking?.cancel()
            asking = closing(context, in: limits.request)
        case .body: break
        case .end:
            asking?.cancel()
            asking = unanswered == 0 ? closing(context, in: limits.idle) : nil
        }
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch unwrapOutboundIn(data) {
        case .head:
            answering?.cancel()
            answering = closing(context, in: limits.idle)
            context.write(data, promise: promise)
        case .body:
            context.write(data, promise: promise)
        case .end:
            // Only what has left for the peer counts as answered: one that does not read runs into the timer of the head.
            let written = promise ?? context.eventLoop.makePromise()
            let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
            written.futureResult.whenSuccess {
                let (handler, context) = bound.value
                handler.answered(context)
            }
            context.write(data, promise: written)
        }
    }

    private func answered(_ context: ChannelHandlerContext) {
        answering?.cancel()
        answering = nil
        unanswered -= 1
        if asking == nil, unanswered == 0, context.channel.isActive { asking = closing(context, in: limits.idle) }
    }

    private func closing(_ context: ChannelHandlerContext, in time: TimeAmount) -> Scheduled<Void> {
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        return context.eventLoop.scheduleTask(in: time) { bound.value.close(promise: nil) }
    }
}

/// What one caller may cost the admin API.
package struct AdminLimits: Sendable {
    /// Connections at a time on one listener; further ones are closed.
    package var connections = 64
    /// Longest body of a request in bytes.
    package var body = 64 * 1024
    /// Longest head of a request in bytes.
    package var head = 16 * 1024
    /// Without a request, or with an answer that nobody reads.
    package var idle: TimeAmount = .seconds(60)
    /// From the head of a request to its end.
    package var request: TimeAmount = .seconds(10)
    /// For the daemon to answer, a drain that waits excepted.
    package var answer: Duration = .seconds(15)

    package init() {}
}
