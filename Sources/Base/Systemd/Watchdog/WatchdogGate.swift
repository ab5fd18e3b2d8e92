import Support

/// Decides whether the process is healthy enough for a watchdog keep-alive. Pure: time is an argument.
///
/// Sources are the components that must make progress: each event loop, the control plane, the disk queue. Each is probed
/// repeatedly. While one has not answered for half of the interval, keep-alives are withheld. After the whole interval the
/// watchdog is triggered explicitly, because systemd counts from the last keep-alive and would take up to half an interval
/// longer.
package struct WatchdogGate: Sendable {
    /// What to tell systemd now.
    package enum Verdict: Equatable, Sendable {
        /// All have answered lately.
        case ping
        /// The `late` sources have not answered for at least half of the interval. In order of registration.
        case withhold(late: [String])
        /// The `stuck` sources have not answered for the whole interval. In order of registration.
        case trigger(stuck: [String])
    }

    /// Valid for one gate, and never reused after ``remove(_:)``.
    package struct SourceID: Hashable, Sendable {
        fileprivate let number: Int
    }

    private struct Source {
        let id: SourceID
        let name: String
        var heard: Instant
    }

    package let interval: Duration
    /// How far apart ticks are meant to be: a quarter of the interval.
    package var period: Duration { self.interval / 4 }

    private var sources: [Source] = []
    private var registered = 0
    private var ticked: Instant?

    package init(interval: Duration) { self.interval = interval }

    /// - Parameter now: counts as the first answer.
    package mutating func register(_ name: String, now: Instant) -> SourceID {
        self.registered += 1
        let id = SourceID(number: self.registered)
        self.sources.append(Source(id: id, name: name, heard: now))
        return id
    }

    /// Stops watching a source. An unknown id is ignored.
    package mutating func remove(_ id: SourceID) {
        self.sources.removeAll { $0.id == id }
    }

    /// Records that the source has run a task. Late answers of removed sources are ignored.
    package mutating func answered(_ id: SourceID, now: Instant) {
        guard let index = self.sources.firstIndex(where: { $0.id == id }) else { return }
        self.sources[index].heard = max(self.sources[index].heard, now)
    }

    /// What to tell systemd.
    ///
    /// A tick that is a whole period late means that the process or the machine was suspended. No source could have answered, so
    /// the time beyond one period is not counted against them; systemd's own clock has kept running.
    package mutating func tick(now: Instant) -> Verdict {
        let gap = self.ticked.map { now - $0 } ?? .zero
        self.ticked = now
        if gap > self.period * 2 {
            for index in self.sources.indices {
                self.sources[index].heard = min(now, self.sources[index].heard + (gap - self.period))
            }
        }
        let stuck = self.silent(for: self.interval, now: now)
        if !stuck.isEmpty { return .trigger(stuck: stuck) }
        let late = self.silent(for: self.interval / 2, now: now)
        return late.isEmpty ? .ping : .withhold(late: late)
    }

    /// The share of the interval that the slowest source has left: 1 just after all have answered, 0 or less when the process is
    /// to be killed. Just before a tick's probes, a healthy process has 0.75.
    package func margin(now: Instant) -> Double {
        let longest = self.sources.map { now - $0.heard }.max() ?? .zero
        return 1 - longest.inSeconds / max(self.interval.inSeconds, 1e-9)
    }

    /// When the next tick is due: after a period, or earlier if a source becomes late or stuck before then.
    package func nextTick(after now: Instant) -> Instant {
        let limits = self.sources.flatMap { [$0.heard + self.interval / 2, $0.heard + self.interval] }
        return min(now + self.period, limits.filter { $0 > now }.min() ?? now + self.period)
    }

    private func silent(for span: Duration, now: Instant) -> [String] {
        self.sources.filter { now - $0.heard >= span }.map(\.name)
    }
}
