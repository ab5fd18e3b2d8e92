import Support

/// Tells whether another process keeps taking this client's sessions over, as one on a cloned disk does. Pure.
struct Takeovers {
    static let explanation: String =
        "two machines or processes use this name and state; join a cloned disk under its own name, or give each its own state_dir"

    /// A rival returns within `LinkPlan.takeoverWait`, so a much longer pause means that it is gone.
    private static let memory: Duration = LinkPlan.takeoverWait * 4
    /// One event, such as a restart, can end the sessions with several servers at once.
    private static let shortestRivalry: Duration = LinkPlan.takeoverWait / 3

    private var series: ClosedRange<Instant>?

    mutating func record(at now: Instant) {
        self.series = (self.currentSeries(at: now)?.lowerBound ?? now)...now
    }

    func areRecurring(at now: Instant) -> Bool {
        guard let series = self.currentSeries(at: now) else { return false }
        return series.upperBound - series.lowerBound >= Self.shortestRivalry
    }

    private func currentSeries(at now: Instant) -> ClosedRange<Instant>? {
        self.series.flatMap { now - $0.upperBound < Self.memory ? $0 : nil }
    }
}
