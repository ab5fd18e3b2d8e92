import Support
import TunnelWire

extension Election {
    // MARK: As a candidate

    /// PreVote changes no term and no vote, so a server that has merely lost its links disrupts no one.
    mutating func prevote(
        _ electorate: Electorate, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        self.timerAt = now + randomSpan(self.configuration.voteTimeout..<self.configuration.voteTimeout * 2, using: &rng)
        guard electorate.includes(self.own) else {
            self.role = .follower(leader: nil)
            self.wait(now, &rng)
            return []
        }
        self.role = .prevoting(grants: [self.own])
        if electorate.isEnough([self.own]) { return self.campaign(electorate, isTransfer: false, now, &rng) }
        return [.broadcast(.voteRequest(self.request(electorate, isPrevote: true)))]
    }

    /// Starts a PreVote now, without waiting for the election timeout.
    package mutating func campaignNow(
        _ electorate: Electorate, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        self.isLeading ? [] : self.prevote(electorate, now, &rng)
    }

    /// Becomes a candidate whom the voters hear even though they have a leader.
    mutating func takeOver(_ electorate: Electorate, now: Instant, rng: inout some RandomNumberGenerator) -> [ElectionAction] {
        guard !self.isLeading, electorate.includes(self.own), electorate.isBootstrapped else { return [] }
        return self.campaign(electorate, isTransfer: true, now, &rng)
    }

    /// Becomes a candidate for the next term. Its own vote counts once it is on disk.
    mutating func campaign(
        _ electorate: Electorate, isTransfer: Bool, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        self.beginTerm()
        self.role = .candidate(grants: [], isTransfer: isTransfer)
        // The voters' disks may be slower than the timeout, and a new term would restart their writes. So the timeout doubles
        // after each failed attempt.
        let voteTimeout = self.configuration.voteTimeout * (1 << min(self.tries, 3))
        self.tries += 1
        self.timerAt = now + randomSpan(voteTimeout..<voteTimeout * 2, using: &rng)
        let request = self.request(electorate, isPrevote: false, isTransfer: isTransfer)
        return [.persist, .ownVoteStored, .broadcast(.voteRequest(request))]
    }

    private func request(_ electorate: Electorate, isPrevote: Bool, isTransfer: Bool = false) -> VoteRequest {
        VoteRequest(
            term: isPrevote ? self.term + 1 : self.term, candidate: self.own, cluster: electorate.cluster,
            epoch: electorate.voters.epoch, isPrevote: isPrevote, isTransfer: isTransfer,
            bootstrapPeers: electorate.bootstrapPeers?.digest ?? 0)
    }

    package mutating func ownVoteStored(_ electorate: Electorate, now: Instant) -> [ElectionAction] {
        self.count(VoteGrant(voter: self.own, ballot: electorate.ballot), electorate, now)
    }

    private mutating func count(_ grant: VoteGrant, _ electorate: Electorate, _ now: Instant) -> [ElectionAction] {
        guard case .candidate(var grants, let isTransfer) = self.role, !grants.contains(where: { $0.voter == grant.voter }) else {
            return []
        }
        grants.append(grant)
        // The quorum must include its own vote, which shows that the term is on its disk.
        guard grants.contains(where: { $0.voter == self.own }), electorate.isEnough(grants.map(\.voter)) else {
            self.role = .candidate(grants: grants, isTransfer: isTransfer)
            return []
        }
        self.role = .leading(LeaderRounds(now: now))
        self.tries = 0
        self.timerAt = now
        return [.won(grants: grants)]
    }

    mutating func received(
        _ reply: VoteReply, _ electorate: Electorate, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        if reply.term > self.term, !(reply.isPrevote && reply.isGranted) {
            return self.adopt(term: reply.term, leader: nil, now, &rng)
        }
        guard reply.isGranted else { return [] }
        if reply.isPrevote {
            guard reply.term == self.term + 1, case .prevoting(var grants) = self.role, !grants.contains(reply.voter) else {
                return []
            }
            grants.append(reply.voter)
            self.role = .prevoting(grants: grants)
            return electorate.isEnough(grants) ? self.campaign(electorate, isTransfer: false, now, &rng) : []
        }
        guard reply.term == self.term else { return [] }
        return self.count(VoteGrant(voter: reply.voter, ballot: reply.ballot), electorate, now)
    }

    // MARK: As a voter

    mutating func received(
        _ request: VoteRequest, from name: ServerName, _ electorate: Electorate, _ now: Instant,
        _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        guard self.mayHear(request, electorate, now) else {
            return [.send(.voteReply(self.refusal(request, electorate)), to: name)]
        }
        if request.isPrevote {
            let isGranted = request.term > self.term && self.agrees(with: request, electorate)
            var reply = self.refusal(request, electorate)
            if isGranted {
                reply.isGranted = true
                reply.term = request.term
            }
            return [.send(.voteReply(reply), to: name)]
        }
        guard request.term >= self.term || self.mutation(.acceptLowerTerm) else {
            return [.send(.voteReply(self.refusal(request, electorate)), to: name)]
        }
        return self.vote(request, name, electorate, now, &rng)
    }

    private mutating func vote(
        _ request: VoteRequest, _ name: ServerName, _ electorate: Electorate, _ now: Instant,
        _ rng: inout some RandomNumberGenerator
    ) -> [ElectionAction] {
        var actions = self.adopt(term: request.term, leader: nil, now, &rng)
        let mayVote = self.votedFor == nil || self.votedFor == request.candidate || self.mutation(.voteTwice)
        guard mayVote, !self.isLeading, self.agrees(with: request, electorate) else {
            return actions + [.send(.voteReply(self.refusal(request, electorate)), to: name)]
        }
        if !actions.contains(.persist) { actions.append(.persist) }
        self.vote(for: request.candidate)
        self.role = .follower(leader: nil)
        self.wait(now, &rng)
        var reply = self.refusal(request, electorate)
        reply.isGranted = true
        if self.mutation(.acceptLowerTerm) { reply.term = request.term }
        return actions + [.send(.voteReply(reply), to: name)]
    }

    /// Ignores candidates of another cluster. Also ignores all candidates shortly after a heartbeat, and shortly after a start:
    /// the previous process may have acknowledged a lease that is still running.
    private func mayHear(_ request: VoteRequest, _ electorate: Electorate, _ now: Instant) -> Bool {
        guard request.cluster == electorate.cluster || request.cluster == nil || electorate.cluster == nil else { return false }
        if request.isTransfer { return true }
        if case .leading(let rounds) = self.role { return now >= rounds.confirmedSince + self.configuration.timeout }
        return now >= self.stickyUntil || (electorate.isBootstrapped && electorate.voters.voters == [self.own])
    }

    /// Whether the candidate's voter set is not known to be superseded or, for a bootstrap, its peers match this server's.
    ///
    /// A later voter set that may be uncommitted is no reason to refuse: that could leave a majority without a leader. Nor does
    /// it matter whether this server considers itself a voter, because the candidate counts only those that it knows. The winner
    /// verifies that a quorum of the latest state's voters elected it.
    private func agrees(with request: VoteRequest, _ electorate: Electorate) -> Bool {
        guard request.epoch == 0 else { return request.epoch >= electorate.settledEpoch }
        guard !electorate.isBootstrapped, electorate.includes(self.own) else { return false }
        // The bootstrap peers must match, unless an operator requested the bootstrap.
        return request.bootstrapPeers == 0 || request.bootstrapPeers == electorate.bootstrapPeers?.digest
    }

    private func refusal(_ request: VoteRequest, _ electorate: Electorate) -> VoteReply {
        VoteReply(
            term: self.term, voter: self.own, isPrevote: request.isPrevote, isGranted: false, ballot: electorate.ballot)
    }
}
