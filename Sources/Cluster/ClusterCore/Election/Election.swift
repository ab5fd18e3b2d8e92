import ClusterAPI
import Support
import TunnelWire

/// The outputs of an `Election`, to be performed in order.
package enum ElectionAction: Equatable, Sendable {
    case send(ElectionMessage, to: ServerName)
    /// Send it to every reachable server.
    case broadcast(ElectionMessage)
    /// The term or vote has changed. The actions after this one wait until both are on disk, and are dropped if the term has
    /// changed by then.
    case persist
    /// This server's own vote is on disk: call `ownVoteStored`.
    case ownVoteStored
    /// This server has become the leader.
    case won(grants: [VoteGrant])
    /// This server is no longer the leader.
    case lost
    /// A quorum has acknowledged this heartbeat round and all earlier ones.
    case confirmed(round: UInt64)
    /// A reachable server holds the state of this ballot.
    case heard(ServerName, ballot: Ballot)
}

/// A vote for this server, with the ballot of the voter's state.
package struct VoteGrant: Equatable, Sendable {
    package var voter: Voter
    package var ballot: Ballot
}

/// Agrees with the other voters on one leader for each term. Raft's election with PreVote, CheckQuorum and a lease; there is
/// no log, so a vote does not depend on what the candidate holds: the winner fetches the latest state from its voters.
package struct Election: Sendable {
    /// ```
    /// follower → prevoting → candidate → leading → follower
    ///    ↑___________|____________|
    /// ```
    enum Role: Equatable, Sendable {
        /// Can transition to: prevoting, candidate (on a leadership transfer).
        case follower(leader: ServerName?)
        /// Asks whether it would be elected. Can transition to: follower, candidate.
        case prevoting(grants: [Voter])
        /// Can transition to: follower, leading, prevoting.
        case candidate(grants: [VoteGrant], isTransfer: Bool)
        /// Can transition to: follower.
        case leading(LeaderRounds)
    }

    package let own: Voter
    package let configuration: ElectionConfiguration
    package private(set) var term: UInt64
    package private(set) var votedFor: Voter?
    var role = Role.follower(leader: nil)
    /// No vote is granted before this time, which follows a heartbeat or the start by one election timeout.
    var stickyUntil: Instant
    /// The next deadline, in any role.
    var timerAt: Instant
    /// The number of consecutive failed candidacies.
    var tries = 0
    let mutation: Mutation

    /// `term` and `votedFor` are the values on disk.
    package init(
        own: Voter, term: UInt64, votedFor: Voter?, configuration: ElectionConfiguration, mutation: Mutation = Mutation(nil),
        now: Instant, rng: inout some RandomNumberGenerator
    ) {
        self.own = own
        self.term = term
        self.votedFor = votedFor
        self.configuration = configuration
        self.mutation = mutation
        self.stickyUntil = now + configuration.timeout
        self.timerAt = now + randomSpan(configuration.timeout..<configuration.timeout * 2, using: &rng)
    }

    package var deadline: Instant { self.timerAt }

    package var isLeading: Bool {
        if case .leading = self.role { true } else { false }
    }

    package var isCandidate: Bool {
        switch self.role {
        case .prevoting, .candidate: true
        case .follower, .leading: false
        }
    }

    /// The leader of the current term, if known.
    package var leader: ServerName? {
        switch self.role {
        case .follower(let leader): leader
        case .leading: self.own.name
        case .prevoting, .candidate: nil
        }
    }

    // MARK: Time

    package mutating func onTimer(
        _ electorate: Electorate, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        guard now >= self.timerAt else { return [] }
        switch self.role {
        case .leading(let rounds): return self.lead(rounds, electorate, now, &rng)
        case .candidate(let grants, _) where !grants.contains(where: { $0.voter == self.own }):
            // This server's vote is not on disk yet. A new term would need another write, and a slow disk would never catch up.
            self.timerAt = now + randomSpan(self.configuration.voteTimeout..<self.configuration.voteTimeout * 2, using: &rng)
            return []
        case .follower, .prevoting, .candidate: return self.prevote(electorate, now, &rng)
        }
    }

    /// Restarts the election timeout.
    mutating func wait(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        self.timerAt = now + randomSpan(self.configuration.timeout..<self.configuration.timeout * 2, using: &rng)
    }

    // MARK: Terms

    /// Moves to a higher term, or accepts the leader of the current one.
    mutating func adopt(
        term: UInt64, leader: ServerName?, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        let wasLeading = self.isLeading
        let isNew = term > self.term
        if isNew {
            self.term = term
            self.votedFor = nil
        }
        if isNew || leader != nil || wasLeading { self.role = .follower(leader: leader) }
        if isNew || wasLeading { self.wait(now, &rng) }
        return (wasLeading ? [.lost] : []) + (isNew ? [.persist] : [])
    }

    /// Another server has sent a message of this term; `leader` is that term's leader, if known.
    package mutating func heard(
        term: UInt64, leader: ServerName?, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        guard term > self.term, self.isCredible(term) else { return [] }
        return self.adopt(term: term, leader: leader, now, &rng)
    }

    /// No sequence of elections takes a cluster this far ahead, so such a term is a bug in the sender. Adopting it would store it
    /// on every disk and could leave no room for a next term.
    func isCredible(_ term: UInt64) -> Bool { term <= self.term || term - self.term <= Self.maximumTermJump }

    static let maximumTermJump = UInt64(1) << 32

    /// Stops leading, for example because the first state could not be committed.
    package mutating func stepDown(now: Instant, rng: inout some RandomNumberGenerator) -> [ElectionAction] {
        guard self.isLeading else { return [] }
        self.role = .follower(leader: nil)
        self.wait(now, &rng)
        return [.lost]
    }

    mutating func vote(for candidate: Voter) { self.votedFor = candidate }

    mutating func beginTerm() {
        self.term += 1
        self.votedFor = self.own
    }

    // MARK: Links

    /// The last link to a server has ended. If that was the leader and the link did not merely time out, an election starts at
    /// once.
    package mutating func unlinked(
        _ name: ServerName, _ ending: LinkEnding, now: Instant, rng: inout some RandomNumberGenerator
    ) {
        guard ending != .silent, case .follower(leader: name) = self.role else { return }
        self.role = .follower(leader: nil)
        self.stickyUntil = now
        self.timerAt = now + randomSpan(.zero..<self.configuration.failoverDelay, using: &rng)
    }
}
