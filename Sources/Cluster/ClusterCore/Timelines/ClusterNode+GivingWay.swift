import ClusterAPI
import Support
import TunnelWire

/// A leader that is only behind gives way to the later state.
///
/// Suppose that c1 and c2 go back to a snapshot, and elect c1 before c3 starts with one more revocation. c3 refuses c1's state, and
/// offers its own. c1 takes that unless it has changed something since the snapshot, which is a split. Each such step moves a server
/// forward in one history, so the steps end, and none loses a change.
extension ClusterNode {
    // MARK: As the server that is ahead

    /// Called with the state of the leader of the current term, which this server has just refused.
    mutating func offerState(to leader: ServerName, holding state: AssignmentState, at ballot: Ballot, _ now: Instant) {
        guard state.isAncestor(of: self.assignments.state, at: ballot) else { return }
        self.offer(to: leader, at: ballot, now)
    }

    /// Called with each heartbeat of a refused leader.
    mutating func repeatOffer(to leader: ServerName, after heartbeat: LeaderHeartbeat, _ now: Instant) {
        // A leader that has committed a later write has changed something.
        guard let ballot = self.offers.ballot, ballot == heartbeat.committed, heartbeat.term == self.election.term,
            ballot.term == heartbeat.term
        else { return }
        self.offer(to: leader, at: ballot, now)
    }

    /// With etcd, the leader's state is the one in the prefix.
    mutating func offerState(to peer: ServerName, after report: EngineReport, _ now: Instant) {
        guard report.role == .leader, self.suspension == nil, self.prefixState == .lacksChanges,
            let contents = self.etcd.view?.contents, contents.head?.position == report.position
        else { return }
        self.offerState(to: peer, holding: contents.state, at: report.position.ballot, now)
    }

    private mutating func offer(to leader: ServerName, at ballot: Ballot, _ now: Instant) {
        guard self.offers.takeTurn(for: ballot, timeout: self.configuration.electionTimeout, now: now) else { return }
        self.actions.append(.send(.engine(self.copy), to: leader))
    }

    // MARK: As the leader that is behind

    /// Takes a peer's state if this server leads, has nothing that the peer lacks, and lacks something that the peer has committed.
    mutating func giveWay(
        to state: AssignmentState, ballot: Ballot, settled: Ballot, of peer: ServerName, _ now: Instant,
        _ rng: inout some RandomNumberGenerator
    ) {
        let own: Assignments = self.assignments
        // Before the first write of its term, a winner may still fetch another state.
        guard self.isLeading, own.ballot.term == own.leading?.term, own.leading?.proposal == nil, ballot < own.ballot,
            own.state.isAncestor(of: state, at: own.ballot)
        else { return }
        let lacksWrite: Bool = !own.state.history.contains(state.history.committed(at: settled))
        let lacksVoters: Bool = settled >= ballot && own.state.voters.epoch < state.voters.epoch
        guard lacksWrite || lacksVoters else { return }
        self.actions.append(.caughtUp(from: peer))
        guard self.engine == .embedded else {
            self.assignments.propose(later: state, storedAt: ballot)
            return
        }
        // The peer's voters may be others, so only a new election can spread the state. Ballots go back until then; terms do not.
        self.announcedPorts = nil
        self.replaced(self.assignments.adopt(copy: state, ballot: ballot, settled: settled, now: now), now, &rng)
        self.perform(self.election.takeOver(self.electorate, now: now, rng: &rng), now, &rng)
    }
}

extension AssignmentState {
    /// Whether `later` has provably grown from this state, which is stored at `ballot`.
    fileprivate func isAncestor(of later: AssignmentState, at ballot: Ballot) -> Bool {
        guard self.cluster == later.cluster, self.era == later.era, self.records?.timeline?.id == later.records?.timeline?.id
        else { return false }
        let history: History = self.history
        // A history contains any write that is older than the runs it remembers, also one that was never made.
        var neverMade: History.Mark = history.latest
        neverMade.run &+= 1
        return history.accounts(for: ballot) && later.history.contains(history.latest) && !later.history.contains(neverMade)
    }
}
