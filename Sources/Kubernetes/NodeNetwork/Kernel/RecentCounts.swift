import Support

/// Adds up the kernel's counters over the last ten minutes, across replacements of their table. Pure.
struct RecentCounts<Key: Hashable & Sendable>: Sendable {
    /// The kernel's counters at the last reading. Each starts again when the table is replaced, or has been quiet for ten minutes.
    private var counters: [Key: Int] = [:]
    private var recent: [Key: (count: Int, last: Instant)] = [:]

    private static var memory: Duration { .seconds(600) }
    private static var keyLimit: Int { 64 }

    var counts: [Key: Int] { self.recent.mapValues(\.count) }

    /// Returns how many packets are new.
    @discardableResult
    mutating func update(_ counters: [Key: Int], now: Instant) -> Int {
        self.recent = self.recent.filter { now - $0.value.last < Self.memory }
        var total: Int = 0
        for (key, counter) in counters {
            let before: Int = self.counters[key] ?? 0
            let added: Int = counter < before ? counter : counter - before
            guard added > 0 else { continue }
            total += added
            guard self.recent[key] != nil || self.recent.count < Self.keyLimit else { continue }
            self.recent[key] = ((self.recent[key]?.count ?? 0) + added, now)
        }
        self.counters = counters
        return total
    }

    /// Continues from these counters, without counting them.
    mutating func restart(from counters: [Key: Int]) { self.counters = counters }
}
