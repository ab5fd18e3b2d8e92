import Support

/// The faults that the simulator injects.
package enum FaultKind: String, Sendable, CaseIterable {
    case killedProcess = "processes killed"
    case deadMachine = "machines dead"
    case shortPause = "pauses shorter than a lease"
    case longPause = "pauses longer than a lease"
    case brokenLink = "links broken"
    case halfBrokenLink = "links broken at one end"
    case stalledPair = "pairs stalled"
    case oneWayCut = "one-way cuts"
    case isolation = "servers isolated"
    case halves = "partitions in two"
    case ring = "ring partitions"
    case slowDisk = "slow disks"
    case failedWrite = "failed writes"
    case emptyDisk = "restarts with an empty disk"
    case staleDisk = "restarts with a stale disk"
    case leave = "orderly leaves"
    case deposedLeader = "leaders cut off unawares"
    case allKilled = "all killed at once"
}

/// The faults of one seed and their frequency. Each seed uses a subset of the kinds, because all at once would mask each other.
struct FaultPlan: Sendable {
    /// The active partitions, each as the directed paths that it cuts.
    var cuts: [Int: [(from: Int, to: Int)]] = [:]
    var lastCut = 0
    let kinds: [FaultKind]
    /// The mean time between two faults.
    let spacing: Int64
    /// Healing has begun.
    var isOver = false

    init(random: inout SeededGenerator) {
        let share = 0.3 + 0.7 * random.fraction()
        let chosen = FaultKind.allCases.filter { _ in random.chance(share) }
        self.kinds = chosen.isEmpty ? [.killedProcess] : chosen
        self.spacing = random.span(.milliseconds(800) ... .seconds(12))
    }
}
