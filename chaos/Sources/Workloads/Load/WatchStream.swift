import NIOCore
import NIOHTTP1

/// A watch that resumes after its last complete event whenever it breaks. Bound to its event loop.
final class WatchStream {
    typealias Connect = (any ChannelInboundHandler, _ onFailure: @escaping (any Error) -> Void) -> Void

    private let clock: EventClock
    private let log: StreamLog
    private let connect: Connect
    private var lastEvent: UInt64
    private var attempt: Attempt?

    init(clock: EventClock, log: StreamLog, connect: @escaping Connect) {
        self.clock = clock
        self.log = log
        self.connect = connect
        self.lastEvent = clock.latest(at: .now())
    }

    func start() {
        let attempt = Attempt(self)
        self.attempt = attempt
        self.connect(attempt) { attempt.end(FailureText.of($0)) }
    }

    func stop() {
        self.log.stop()
        self.log.closed()
        self.attempt?.end("the run is over")
    }

    /// One HTTP request of the watch.
    private final class Attempt: ChannelInboundHandler, RemovableChannelHandler {
        typealias InboundIn = HTTPClientResponsePart
        typealias OutboundOut = HTTPClientRequestPart

        /// Nil once the attempt has ended.
        private var watch: WatchStream?
        private var checker: PatternChecker
        private var context: ChannelHandlerContext?

        init(_ watch: WatchStream) {
            self.watch = watch
            self.checker = PatternChecker(EventClock.pattern, from: EventClock.offset(of: watch.lastEvent + 1))
        }

        func handlerAdded(context: ChannelHandlerContext) { if context.channel.isActive { self.sendRequest(context) } }

        func channelActive(context: ChannelHandlerContext) {
            self.sendRequest(context)
            context.fireChannelActive()
        }

        private func sendRequest(_ context: ChannelHandlerContext) {
            guard let watch else { return context.close(promise: nil) }
            self.context = context
            context.sendGet(ApiPath.watch(from: watch.lastEvent).uri)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard let watch else { return }
            switch self.unwrapInboundIn(data) {
            case .head(let head): if head.status == .ok { watch.log.opened() } else { self.end("status \(head.status.code)") }
            case .body(let bytes):
                self.checker.read(bytes)
                while EventClock.offset(of: watch.lastEvent + 2) <= self.checker.offset {
                    watch.lastEvent += 1
                    watch.log.received(late: .now() - watch.clock.due(watch.lastEvent))
                }
                if let mismatch = self.checker.mismatch {
                    watch.log.damaged(mismatch)
                    self.end(mismatch.description)
                }
            case .end: self.end("the apiserver ended the watch")
            }
        }

        func channelInactive(context: ChannelHandlerContext) {
            self.end(FailureText.closedEarly)
            context.fireChannelInactive()
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { self.end(FailureText.of(error)) }

        func handlerRemoved(context: ChannelHandlerContext) {
            guard self.context != nil else { return }
            self.context = nil
            self.end(FailureText.closedEarly)
        }

        func end(_ why: String) {
            guard let watch else { return }
            self.watch = nil
            watch.log.failed(why, reconnect: watch.start)
            self.context?.close(promise: nil)
        }
    }
}
