import ClusterAPI
import Support
import TunnelWire

extension ClusterNode {
    // MARK: Links

    mutating func link(_ peer: PeerIdentity, _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        self.linked[peer.name] = peer
        self.reporting.lastSent = nil
        self.unsync(peer.name)
        self.perform(self.membership.linked(peer, now: now, rng: &rng), now, &rng)
    }

    mutating func unlink(
        _ name: ServerName, _ ending: LinkEnding, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        self.linked[name] = nil
        self.unsync(name)
        self.election.unlinked(name, ending, now: now, rng: &rng)
        self.perform(self.membership.unlinked(name, ending, now: now, rng: &rng), now, &rng)
    }

    private mutating func unsync(_ name: ServerName) {
        self.synced.remove(name)
        self.earlyDigests[name] = nil
        self.refusals[name] = nil
        self.etcd.reports.remove(name)
    }

    /// Hands over the leadership and tells the members that this server is leaving.
    mutating func leave(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        if self.isLeading, let successor = self.successor(nil) {
            self.handOver(to: successor, now, &rng)
        }
        self.perform(self.membership.leave(now: now), now, &rng)
        self.hasLeft = true
        self.assignments.lost()
    }

    /// Hands over the leadership and announces that a new process of this server will take over.
    mutating func restart(within span: Duration, _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        if self.isLeading, let successor = self.successor(nil) {
            self.handOver(to: successor, now, &rng)
        }
        self.perform(self.membership.restarting(until: now + span, now: now), now, &rng)
        self.hasLeft = true
        self.assignments.lost()
    }

    // MARK: Requests

    mutating func request(
        _ id: UInt64, _ request: LeaderRequest, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        self.requests.add(id, request, now)
        self.repeatRequests(now, &rng)
    }

    /// Sends the unanswered requests that are due to the current leader.
    mutating func repeatRequests(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        guard let leader = self.leader else {
            self.requests.postpone(now)
            return
        }
        for (id, request) in self.requests.due(leader: leader, term: self.term, now: now) {
            if leader == self.configuration.name {
                self.receive(.request(id: id, request), from: leader, now, &rng)
            } else if self.isReachable(leader) {
                self.actions.append(.send(.assignments(.request(id: id, request)), to: leader))
            }
        }
    }

    mutating func administer(
        _ id: UInt64, _ command: ClusterCommand, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        if case .split(let reason)? = self.suspension {
            self.actions.append(.answered(id: id, .refused(reason)))
            return
        }
        guard command == .bootstrap else {
            self.request(id, .command(self.meant(by: command)), now, &rng)
            return
        }
        let existing = self.assignments.state.voters.epoch == 0 ? nil : "this server already belongs to a cluster"
        if let obstacle = self.engine == .etcd ? self.obstacleToSeeding : existing {
            self.actions.append(.answered(id: id, .refused(obstacle)))
            return
        }
        self.bootstrap = (Electorate.BootstrapPeers(count: self.linked.count + 1, digest: 0), id, now + .seconds(10))
        guard self.engine == .embedded else { return }
        self.perform(self.election.campaignNow(self.electorate, now: now, rng: &rng), now, &rng)
    }

    /// Turns the removal of a server that is already removed into `forgetVoter`. This must be decided here: the leader cannot
    /// tell a second command from a retransmission.
    func meant(by command: ClusterCommand) -> ClusterCommand {
        let voters = self.assignments.settled.voters
        guard case .removeVoter(let name) = command, voters.epoch > 0, voters.voter(named: name) == nil else { return command }
        return .forgetVoter(name)
    }

    /// A voter that could take over as leader: linked, alive, not draining, and able to use etcd if that is the engine.
    func successor(_ wanted: ServerName?) -> ServerName? {
        let draining = self.draining
        let candidates = self.assignments.state.voters.voters.filter { voter in
            voter != self.configuration.voter && self.isReachable(voter.name) && !draining.contains(voter.name)
                && self.members.contains { $0.name == voter.name && $0.id == voter.id && $0.state == .alive }
                && (self.engine == .embedded || self.etcd.reports.fresh[voter.name].map { $0.etcdProblem == nil } ?? false)
        }
        return candidates.map(\.name).first { wanted == nil || $0 == wanted }
    }

    mutating func transfer(
        _ id: UInt64, _ target: ServerName?, askedBy name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        guard self.isLeading else { return }
        let outcome: RequestOutcome
        if target == self.configuration.name {
            outcome = .done
        } else if let successor = self.successor(target) {
            self.handOver(to: successor, now, &rng)
            outcome = .done
        } else {
            let problem = target.map { name in
                self.draining.contains(name) ? "\(name) is draining" : "\(name) is not a voter that the leader can reach"
            }
            outcome = .refused(problem ?? "every other voter is unreachable from the leader or draining")
        }
        self.answer(id, outcome, to: name, now, &rng)
    }
}
