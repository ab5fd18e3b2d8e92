import TunnelSession

/// Picks the client whose memory use starves all others.
///
/// New streams are refused while the budget is nearly exhausted, and all streams stall once it is. One client can cause that by
/// opening many streams and reading none, because each holds a buffer. Every event loop samples its own clients once a second;
/// this state is shared by all loops.
struct MemoryRelief {
    /// How many consecutive samples of a loop must see memory pressure.
    static let samplesRequired = 5
    private var found: [Int: Int] = [:]
    /// The bytes held by each loop's largest client at the last sample.
    private var largest: [Int: Int] = [:]

    /// Whether this loop's largest client is the largest overall, and the pressure has lasted long enough.
    mutating func look(at pressure: MemoryPressure, loop: Int, largest: Int) -> Bool {
        self.largest[loop] = largest
        self.found[loop] = pressure == .none ? 0 : self.found[loop, default: 0] + 1
        guard self.found[loop, default: 0] >= Self.samplesRequired, largest == self.largest.values.max() else { return false }
        // Ending this session may free enough, so the count starts over for the next one.
        self.found = [:]
        return true
    }

    /// Whether `bytes` exceeds both an eighth of the budget and what a bulk transfer can hold: a replay buffer plus its windows.
    static func isHoarder(_ bytes: Int, limit: Int, _ rules: SessionConfiguration) -> Bool {
        bytes > max(limit / 8, rules.replayBuffer + rules.windowGrowth)
    }
}
