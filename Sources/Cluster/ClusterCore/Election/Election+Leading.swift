import Support
import TunnelWire

extension Election {
    // MARK: As leader

    /// Sends the next heartbeat round, or steps down if the lease has expired.
    mutating func lead(
        _ rounds: LeaderRounds, _ electorate: Electorate, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        // No other leader can be elected without the only voter, however late its timer fires.
        guard now < rounds.confirmedSince + self.configuration.lease || electorate.isOnlyVoter(self.own) else {
            return self.stepDown(now: now, rng: &rng)
        }
        var rounds = rounds
        let round = rounds.begin(now: now)
        let isConfirmed = rounds.settle(self.own, electorate)
        self.role = .leading(rounds)
        self.timerAt =
            self.configuration.isAlone
            ? now + self.configuration.loneInterval
            : min(now + self.configuration.heartbeatInterval, rounds.confirmedSince + self.configuration.lease)
        return [.broadcast(.heartbeat(self.heartbeat(round, electorate)))]
            + (isConfirmed ? [.confirmed(round: rounds.confirmed)] : [])
    }

    /// The caller fills in `committed`, which the election does not know.
    private func heartbeat(_ round: UInt64, _ electorate: Electorate) -> LeaderHeartbeat {
        LeaderHeartbeat(term: self.term, leader: self.own, cluster: electorate.cluster, round: round, committed: .zero)
    }

    /// Schedules a round soon; `confirmed` reports when a quorum has acknowledged it. Nil unless this server is the leader.
    package mutating func wantRound(now: Instant) -> UInt64? {
        guard case .leading(var rounds) = self.role else { return nil }
        let round = rounds.want()
        self.timerAt = min(self.timerAt, max(now, rounds.lastSentAt + self.configuration.roundSpacing))
        self.role = .leading(rounds)
        return round
    }

    package var nextRound: UInt64 {
        if case .leading(let rounds) = self.role { rounds.last + 1 } else { 0 }
    }

    /// Until then no other leader can be elected, except by servers whose link to this one broke. Nil without a lease.
    package var leaseEnds: Instant? {
        guard case .leading(let rounds) = self.role, rounds.confirmed > 0 else { return nil }
        return rounds.confirmedSince + self.configuration.lease
    }

    /// Transfers leadership to a reachable voter.
    package func transfer(to name: ServerName) -> [ElectionAction] {
        self.isLeading ? [.send(.timeoutNow(term: self.term), to: name)] : []
    }

    mutating func received(
        _ reply: LeaderHeartbeatReply, from name: ServerName, _ electorate: Electorate, _ now: Instant,
        _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        if reply.term > self.term { return self.adopt(term: reply.term, leader: nil, now, &rng) }
        guard reply.term == self.term, case .leading(var rounds) = self.role else { return [] }
        let isConfirmed = rounds.answer(reply.round, by: reply.voter, own: self.own, electorate)
        self.role = .leading(rounds)
        return [.heard(name, ballot: reply.ballot)] + (isConfirmed ? [.confirmed(round: rounds.confirmed)] : [])
    }

    // MARK: As follower

    mutating func received(
        _ heartbeat: LeaderHeartbeat, from name: ServerName, _ electorate: Electorate, _ now: Instant,
        _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        guard heartbeat.cluster == electorate.cluster || heartbeat.cluster == nil || electorate.cluster == nil else { return [] }
        guard heartbeat.term >= self.term else {
            return [.send(.heartbeatReply(self.reply(heartbeat.round, electorate)), to: name)]
        }
        // A term has two leaders only if a disk has gone back. In the next one, each server checks the leader's state.
        if heartbeat.term == self.term, self.isLeading { return self.stepDown(now: now, rng: &rng) }
        var actions = self.adopt(term: heartbeat.term, leader: heartbeat.leader.name, now, &rng)
        self.stickyUntil = now + self.configuration.timeout
        self.tries = 0
        self.wait(now, &rng)
        actions.append(.send(.heartbeatReply(self.reply(heartbeat.round, electorate)), to: name))
        return actions
    }

    private func reply(_ round: UInt64, _ electorate: Electorate) -> LeaderHeartbeatReply {
        LeaderHeartbeatReply(term: self.term, voter: self.own, round: round, ballot: electorate.ballot)
    }

    // MARK: Any message

    package mutating func received(
        _ message: ElectionMessage, from name: ServerName, _ electorate: Electorate, now: Instant,
        rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        guard self.isCredible(message.term) else { return [] }
        return switch message {
        case .voteRequest(let request): self.received(request, from: name, electorate, now, &rng)
        case .voteReply(let reply): self.received(reply, electorate, now, &rng)
        case .heartbeat(let heartbeat): self.received(heartbeat, from: name, electorate, now, &rng)
        case .heartbeatReply(let reply): self.received(reply, from: name, electorate, now, &rng)
        case .timeoutNow(let term): term == self.term ? self.takeOver(electorate, now: now, rng: &rng) : []
        }
    }
}
