import NIOCore
import NIOPosix

/// The dialing side of one stream of `traffic streams`. Bound to its event loop.
final class PatternStream: PatternObserver {
    private let id: Int
    private let plan: StreamsPlan
    private let loop: any EventLoop
    private let batcher: WriteBatcher
    private var handler: PatternHandler?
    private let onGap: (TimeAmount, NIODeadline) -> Void
    private var onChange: (() -> Void)?
    private var deadline: Scheduled<Void>?

    private var server: String?
    private var opened: NIODeadline?
    private var ended: NIODeadline?
    private var end = StreamResult.End.open
    private var error: String?
    private var harm: String?
    private var gaps = GapMeter()

    /// - Parameters:
    ///   - onGap: called with the time since the previous data, and the current time, when data arrives or the stream ends.
    ///   - onChange: called when the stream opens and when it ends.
    init(
        id: Int, plan: StreamsPlan, loop: any EventLoop, batcher: WriteBatcher,
        onGap: @escaping (TimeAmount, NIODeadline) -> Void, onChange: @escaping () -> Void
    ) {
        self.id = id
        self.plan = plan
        self.loop = loop
        self.batcher = batcher
        self.onGap = onGap
        self.onChange = onChange
    }

    var hasOpened: Bool { opened != nil }
    var hasEnded: Bool { ended != nil }

    func dial() {
        let number = plan.seed &+ UInt64(id)
        let handler = PatternHandler(
            role: .dialer(stream: number, peerPace: plan.isPaceForBoth ? plan.pace : nil), pace: plan.pace, batcher: batcher,
            observer: self)
        self.handler = handler
        deadline = loop.assumeIsolated().scheduleTask(in: plan.openTimeout) { self.giveUp() }
        Sockets.client(on: loop, timeout: plan.openTimeout) { try $0.addHandler(handler) }
            .channelOption(.allowRemoteHalfClosure, value: true)
            .connect(to: plan.forward).assumeIsolated().whenFailure { self.finish(.failed, FailureText.of($0)) }
    }

    /// Closes the stream cleanly, if it is open.
    func finish() {
        deadline?.cancel()
        if hasOpened { handler?.finish() } else { finish(.timeout, "the run ended before it opened") }
    }

    /// Resets the stream without recording an end.
    func abandon() {
        onChange = nil
        deadline?.cancel()
        handler?.abandon()
    }

    func result(started: NIODeadline, now: NIODeadline) -> StreamResult {
        func relative(_ time: NIODeadline?) -> Double? { time.map { ($0 - started).inMilliseconds } }
        var gaps = self.gaps
        if opened != nil, ended == nil { gaps.note(now) }
        return StreamResult(
            id: id, server: server, openedAtMs: relative(opened), endedAtMs: relative(ended), end: end,
            bytesUp: handler?.bytesSent ?? 0, bytesDown: handler?.bytesVerified ?? 0,
            longestGapMs: gaps.longest.inMilliseconds, longestGapAtMs: relative(gaps.longestBegan), error: error,
            harm: harm)
    }

    private func giveUp() {
        handler?.abandon()
        finish(.timeout, "no header within \(plan.openTimeout.nanoseconds / 1_000_000) ms")
    }

    private func finish(_ end: StreamResult.End, _ error: String?) {
        guard ended == nil else { return }
        let now = NIODeadline.now()
        ended = now
        if opened != nil { note(now) }
        self.end = end
        self.error = error
        deadline?.cancel()
        onChange?()
    }

    // MARK: Observer

    func patternOpened(by other: String) {
        server = other
        let now = NIODeadline.now()
        opened = now
        gaps.note(now)
        deadline?.cancel()
        if let span = plan.finish(id) {
            deadline = loop.assumeIsolated().scheduleTask(in: span) { self.handler?.finish() }
        }
        onChange?()
    }

    func patternArrived() { note(.now()) }

    private func note(_ time: NIODeadline) {
        if let gap = gaps.note(time) { onGap(gap, time) }
    }

    func patternEnded(_ ending: PatternEnding) {
        switch ending {
        case .finished: finish(.finished, nil)
        case .reset(let reason): finish(.reset, reason)
        case .eof: finish(.eof, "FIN without a trailer")
        case .corrupt(let mismatch):
            harm = mismatch.damage.name
            finish(.corrupt, mismatch.description)
        }
    }
}

/// Finds the longest gap in a sequence of times.
struct GapMeter {
    private(set) var longest = TimeAmount.zero
    private(set) var longestBegan: NIODeadline?
    private var last: NIODeadline?

    /// - Returns: the gap since the previous call; nil for the first.
    @discardableResult
    mutating func note(_ time: NIODeadline) -> TimeAmount? {
        defer { last = time }
        guard let last else {
            longestBegan = time
            return nil
        }
        let gap = time - last
        if gap > longest {
            longest = gap
            longestBegan = last
        }
        return gap
    }
}
