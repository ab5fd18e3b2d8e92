import NIOCore

/// Holds long streams that carry the pattern both ways, and reports on each.
package struct StreamTraffic: Sendable {
    private let plan: StreamsPlan
    private let generator = GeneratorLoop()

    package init(_ plan: StreamsPlan) { self.plan = plan }

    /// Returns when the duration is over or no stream is left.
    ///
    /// - Parameter opened: called once with the number of open streams, when each has opened or failed.
    package func run(opened: @escaping @Sendable (Int) -> Void = { _ in }) async throws -> StreamsReport {
        try await generator.run { loop, report in
            let run = StreamsRun(plan, loop: loop, onOpened: opened, report: report)
            run.begin()
            return run.stop
        }
    }

    /// Ends the run early.
    package func stop() { generator.stop() }
}

/// One run of `StreamTraffic`. Bound to its event loop.
private final class StreamsRun {
    private let plan: StreamsPlan
    private let loop: any EventLoop
    private let report: EventLoopPromise<StreamsReport>
    private let started: NIODeadline
    private var onOpened: ((Int) -> Void)?
    private var streams: [PatternStream] = []
    private var stalls = StallRecord()
    private var isFinishing = false
    private var isOver = false

    init(
        _ plan: StreamsPlan, loop: any EventLoop, onOpened: @escaping (Int) -> Void, report: EventLoopPromise<StreamsReport>
    ) {
        self.plan = plan
        self.loop = loop
        self.onOpened = onOpened
        self.report = report
        self.started = .now()
    }

    func begin() {
        let batcher = WriteBatcher(on: loop)
        streams = (0..<plan.count).map { index in
            PatternStream(
                id: index + 1, plan: plan, loop: loop, batcher: batcher, onGap: { self.stalls.note($0, at: $1 - self.started) },
                onChange: { self.streamChanged() })
        }
        for index in streams.indices {
            loop.assumeIsolated().scheduleTask(deadline: started + StreamsPlan.dialSpacing * index) { self.dial(index) }
        }
        loop.assumeIsolated().scheduleTask(deadline: started + plan.duration) { self.stop() }
        streamChanged()
    }

    func stop() {
        guard !isOver, !isFinishing else { return }
        guard plan.finishesAtEnd else { return conclude() }
        isFinishing = true
        for stream in streams { stream.finish() }
        loop.assumeIsolated().scheduleTask(in: StreamsPlan.finishLimit) { self.conclude() }
        streamChanged()
    }

    private func conclude() {
        guard !isOver else { return }
        isOver = true
        announce()
        let now = NIODeadline.now()
        let results = streams.map { $0.result(started: started, now: now) }
        for stream in streams { stream.abandon() }
        report.succeed(
            StreamsReport(
                startedAtMs: started.inMilliseconds, streams: results, stallsMs: stalls.milliseconds))
    }

    private func dial(_ index: Int) { if !isOver, !isFinishing { streams[index].dial() } }

    private func streamChanged() {
        guard !isOver else { return }
        if streams.allSatisfy({ $0.hasOpened || $0.hasEnded }) { announce() }
        if streams.allSatisfy(\.hasEnded) { conclude() }
    }

    private func announce() {
        guard let onOpened else { return }
        self.onOpened = nil
        onOpened(streams.count { $0.hasOpened })
    }
}

/// The longest gap on any stream, by the second of the run in which it ended.
struct StallRecord {
    /// Later gaps count towards the last second.
    static let secondLimit = 100_000

    private var longest: [TimeAmount] = []

    /// - Parameter elapsed: when the gap ended, since the start.
    mutating func note(_ gap: TimeAmount, at elapsed: TimeAmount) {
        let second = min(Int(max(elapsed.nanoseconds, 0) / 1_000_000_000), Self.secondLimit - 1)
        if second >= longest.count { longest += Array(repeating: .zero, count: second + 1 - longest.count) }
        longest[second] = max(longest[second], gap)
    }

    var milliseconds: [Double] { longest.map(\.inMilliseconds) }
}
