import ClusterAPI
import Support

/// A leader's heartbeat rounds in its term, and which of them a quorum has acknowledged.
struct LeaderRounds: Equatable, Sendable {
    /// The last one that was sent; 0: none yet.
    private(set) var last: UInt64 = 0
    private(set) var lastSentAt: Instant
    /// The last one that a quorum has answered.
    private(set) var confirmed: UInt64 = 0
    /// When that round was sent; before the first, when the election was won.
    private(set) var confirmedSince: Instant
    /// A requested round, if it is beyond `last`.
    private(set) var wanted: UInt64 = 0
    /// The send times of the unconfirmed rounds.
    private var sentAt: [UInt64: Instant] = [:]
    private var answered: [Voter: UInt64] = [:]

    init(now: Instant) {
        self.lastSentAt = now
        self.confirmedSince = now
    }

    var isWanted: Bool { self.wanted > self.last }

    /// The number of a round that is sent after this call.
    mutating func want() -> UInt64 {
        self.wanted = self.last + 1
        return self.wanted
    }

    mutating func begin(now: Instant) -> UInt64 {
        self.last += 1
        self.lastSentAt = now
        self.sentAt[self.last] = now
        return self.last
    }

    /// True when a quorum has now answered a later round than before.
    mutating func answer(_ round: UInt64, by voter: Voter, own: Voter, _ electorate: Electorate) -> Bool {
        guard round <= self.last, round > self.answered[voter] ?? 0 else { return false }
        self.answered[voter] = round
        return self.settle(own, electorate)
    }

    /// Advances `confirmed` to the highest round that a quorum has acknowledged. The leader counts for all its rounds.
    mutating func settle(_ own: Voter, _ electorate: Electorate) -> Bool {
        var rounds = electorate.voters.voters.map { $0 == own ? self.last : self.answered[$0] ?? 0 }
        rounds.sort(by: >)
        let needed = electorate.quorum
        guard rounds.count >= needed, rounds[needed - 1] > self.confirmed else { return false }
        self.confirmed = rounds[needed - 1]
        if let sent = self.sentAt[self.confirmed] { self.confirmedSince = sent }
        self.sentAt = self.sentAt.filter { $0.key > self.confirmed }
        return true
    }
}
