import NIOCore

/// A bidirectional pattern stream, like `kubectl exec`, that is replaced by a new one whenever it breaks. Bound to its event loop.
final class ExecStream: PatternObserver {
    typealias Connect = (PatternHandler, _ onFailure: @escaping (String) -> Void) -> Void

    private static let pace = PatternPace(chunk: 768, interval: .milliseconds(200))
    /// How long the peer has to return its trailer.
    private static let finishTimeout = TimeAmount.seconds(5)

    private let name: String
    private let log: StreamLog
    private let batcher: WriteBatcher
    private let connect: Connect
    private var attempt = 0
    private var handler: PatternHandler?
    private var lastArrival = NIODeadline.now()
    private var stopped: EventLoopPromise<Void>?

    /// - Parameter name: unique within the run.
    init(name: String, log: StreamLog, batcher: WriteBatcher, connect: @escaping Connect) {
        self.name = name
        self.log = log
        self.batcher = batcher
        self.connect = connect
    }

    private var id: String { "\(self.name)/\(self.attempt)" }

    func start() {
        self.attempt += 1
        let handler = PatternHandler(
            role: .dialer(stream: Pattern.streamNumber(of: self.id), peerPace: Self.pace), pace: Self.pace, batcher: self.batcher,
            observer: self)
        self.handler = handler
        self.connect(handler) { why in if handler === self.handler { self.abort(why) } }
    }

    /// Exchanges trailers, which accounts for the last bytes in both directions.
    func stop(on loop: any EventLoop) -> EventLoopFuture<Void> {
        self.log.stop()
        guard self.log.isOpen else { return loop.makeSucceededVoidFuture() }
        let stopped = loop.makePromise(of: Void.self)
        self.stopped = stopped
        loop.assumeIsolated().scheduleTask(in: Self.finishTimeout) {
            if self.handler != nil { self.abort("the peer did not return its trailer") }
        }
        self.handler?.finish()
        return stopped.futureResult
    }

    private func abort(_ why: String) {
        self.handler?.abandon()
        self.patternEnded(.reset(why))
    }

    func patternOpened(by peer: String) {
        self.lastArrival = .now()
        self.log.opened()
    }

    func patternArrived() {
        let now = NIODeadline.now()
        self.log.received(late: max(.zero, now - self.lastArrival - Self.pace.interval))
        self.lastArrival = now
    }

    func patternEnded(_ ending: PatternEnding) {
        self.handler = nil
        switch ending {
        case .finished where self.log.isStopped: self.log.closed()
        case .finished, .eof: self.log.failed(FailureText.closedEarly, reconnect: self.start)
        case .reset(let why): self.log.failed(why, reconnect: self.start)
        case .corrupt(let mismatch):
            self.log.damaged(mismatch, id: self.id)
            self.log.failed(mismatch.description, reconnect: self.start)
        }
        self.stopped?.succeed()
    }
}
