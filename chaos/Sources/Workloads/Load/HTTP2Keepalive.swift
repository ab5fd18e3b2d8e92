import NIOCore
import NIOHTTP2

/// Pings an idle HTTP/2 connection and closes it if the ping goes unanswered, as client-go does. Its timeouts (30 s and 15 s)
/// are shortened here so that a short run exercises them.
final class HTTP2Keepalive: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
    typealias InboundOut = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    private static let idleTimeout = TimeAmount.seconds(5)
    private static let pingTimeout = TimeAmount.seconds(5)

    /// Whether the peer has sent GOAWAY.
    private(set) var isLeaving = false
    private var last = NIODeadline.now()
    private var isPinging = false
    private var task: RepeatedTask?

    /// Goes before the HTTP/2 handler: the frames of streams bypass this one.
    var activityHandler: some ChannelInboundHandler { ActivityHandler(self) }

    func handlerAdded(context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        self.task = context.eventLoop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            bound.value.0.check(bound.value.1)
        }
    }

    private func check(_ context: ChannelHandlerContext) {
        let silent = NIODeadline.now() - self.last
        if self.isPinging, silent > Self.idleTimeout + Self.pingTimeout {
            context.fireErrorCaught(WorkloadError("HTTP/2 ping timed out"))
            context.close(promise: nil)
        } else if !self.isPinging, silent > Self.idleTimeout, context.channel.isActive {
            self.isPinging = true
            let frame = HTTP2Frame(streamID: .rootStream, payload: .ping(HTTP2PingData(withInteger: 1), ack: false))
            context.writeAndFlush(self.wrapOutboundOut(frame), promise: nil)
        }
    }

    fileprivate func noteActivity() {
        self.last = .now()
        self.isPinging = false
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .goAway(_, let code, _) = self.unwrapInboundIn(data).payload {
            self.isLeaving = true
            // After a graceful GOAWAY the existing streams still finish.
            if code != .noError { context.close(promise: nil) }
        }
        context.fireChannelRead(data)
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.task?.cancel() }
    func channelInactive(context: ChannelHandlerContext) {
        self.task?.cancel()
        context.fireChannelInactive()
    }
}

private final class ActivityHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let keepalive: HTTP2Keepalive

    init(_ keepalive: HTTP2Keepalive) { self.keepalive = keepalive }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.keepalive.noteActivity()
        context.fireChannelRead(data)
    }
}
