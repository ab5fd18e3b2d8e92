import TunnelSession

/// Finds the client that keeps memory from all others.
///
/// While the budget is nearly used up nobody gets a new stream, and when it is, none moves. A client that opens many streams and
/// reads none can bring that about alone: each has a buffer that was read for it. Every event loop looks at its own clients once
/// a second; all share this.
struct MemoryRelief {
    /// So many looks of a loop in a row have to find the budget nearly used up.
    static let patience = 5
    private var found: [Int: Int] = [:]
    /// What each loop's largest client held when it looked last, in bytes.
    private var largest: [Int: Int] = [:]

    /// Whether the largest client of this loop is the largest of all, and has had its time.
    mutating func look(at pressure: MemoryPressure, loop: Int, largest: Int) -> Bool {
        self.largest[loop] = largest
        self.found[loop] = pressure == .none ? 0 : self.found[loop, default: 0] + 1
        guard self.found[loop, default: 0] >= Self.patience, largest == self.largest.values.max() else { return false }
        // What it frees may be enough: the next has its own time.
        self.found = [:]
        return true
    }

    /// Whether this is an eighth of the budget and more than bulk can explain, which fills a replay buffer and the windows and no
    /// more.
    static func isHoarder(_ bytes: Int, limit: Int, _ rules: SessionConfiguration) -> Bool {
        bytes > max(limit / 8, rules.replayBuffer + rules.windowGrowth)
    }
}
