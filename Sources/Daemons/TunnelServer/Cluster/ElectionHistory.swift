import Support

/// When this server has seen a new term. Sans-IO.
struct ElectionHistory {
    private static let span: Duration = .seconds(30 * 60)
    private static let limit: Int = 10_000

    private var term: UInt64?
    private var times: [Instant] = []

    mutating func note(term: UInt64, now: Instant) {
        // The first term that a process learns is no news.
        guard term != 0, let last = exchange(&self.term, with: term), last != term else { return }
        self.times = self.times.suffix(Self.limit - 1).filter { now - $0 < Self.span } + [now]
    }

    func count(now: Instant) -> Int { self.times.count { now - $0 < Self.span } }
}
