import HTTPTypes
import NIOCore
import NIOHTTPTypes

/// Closes a connection that is idle, or too slow to send a request or read a response. The daemon's own processing time is
/// not limited here.
final class RequestDeadlineHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    private let limits: AdminLimits
    /// Runs while a request is awaited or being received.
    private var readTimer: Scheduled<Void>?
    /// Runs while a response is being written. Separate, because a client that does not read can still send requests.
    private var writeTimer: Scheduled<Void>?
    /// Requests that have begun and are not answered.
    private var unanswered = 0

    init(limits: AdminLimits) {
        self.limits = limits
    }

    func handlerAdded(context: ChannelHandlerContext) {
        readTimer = scheduleClose(context, in: limits.idle)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        cancel()
    }

    func channelInactive(context: ChannelHandlerContext) {
        cancel()
        context.fireChannelInactive()
    }

    private func cancel() {
        readTimer?.cancel()
        writeTimer?.cancel()
        readTimer = nil
        writeTimer = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head:
            unanswered += 1
            readTimer?.cancel()
            readTimer = scheduleClose(context, in: limits.request)
        case .body: break
        case .end:
            readTimer?.cancel()
            readTimer = unanswered == 0 ? scheduleClose(context, in: limits.idle) : nil
        }
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch unwrapOutboundIn(data) {
        case .head:
            writeTimer?.cancel()
            writeTimer = scheduleClose(context, in: limits.idle)
            context.write(data, promise: promise)
        case .body:
            context.write(data, promise: promise)
        case .end:
            // A response counts only once it is written: a client that does not read hits the timer set at its head.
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
        writeTimer?.cancel()
        writeTimer = nil
        unanswered -= 1
        if readTimer == nil, unanswered == 0, context.channel.isActive { readTimer = scheduleClose(context, in: limits.idle) }
    }

    private func scheduleClose(_ context: ChannelHandlerContext, in time: TimeAmount) -> Scheduled<Void> {
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        return context.eventLoop.scheduleTask(in: time) { bound.value.close(promise: nil) }
    }
}

/// Resource limits of the admin API.
package struct AdminLimits: Sendable {
    /// Concurrent connections per listener; further ones get the status 503, or are closed.
    package var connections = 64
    /// Maximum request body, in bytes.
    package var body = 64 * 1024
    /// Maximum request head, in bytes.
    package var head = 16 * 1024
    /// Timeout for an idle connection or an unread response.
    package var idle: TimeAmount = .seconds(60)
    /// Timeout from the head of a request to its end.
    package var request: TimeAmount = .seconds(10)
    /// Timeout for the daemon's answer, except for a drain with `wait`.
    package var answer: Duration = .seconds(15)

    package init() {}
}
