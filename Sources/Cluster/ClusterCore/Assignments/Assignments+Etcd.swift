import ClusterAPI
import Support
import TunnelWire

/// With etcd, the leader decides by the same rules, but a write is committed by a transaction and not by a quorum of servers.
/// `state` is then always committed; the write in flight is the leader's `proposal`.
///
/// There are no votes, and the voter set lists the servers that may listen on ports. The leader maintains it.
extension Assignments {
    var position: StatePosition { StatePosition(of: self.state, ballot: self.ballot, settled: self.settledBallot) }

    /// This server leads, but has written or inherited the state with which its engine ends.
    var isHandingOver: Bool {
        guard let leading = self.leading else { return false }
        return leading.engine == .etcd ? leading.proposal?.state.era.engine == .embedded : self.state.era.engine == .etcd
    }

    // MARK: As leader

    /// This server holds the leader key. Its first write also replaces whatever else etcd holds.
    /// - Parameter cluster: a random id, with which to bootstrap the cluster if there is none.
    mutating func wonLease(term: UInt64, cluster: WireID, _ context: AssignmentsContext, now: Instant) -> [AssignmentsAction] {
        self.leading = LeadingAssignments(
            term: term, run: UInt32(truncatingIfNeeded: cluster.low), engine: .etcd, phase: .idle,
            givesUpAt: now + self.configuration.commitTimeout,
            sweepAt: now + self.configuration.sweep)
        let servers = self.servers(context)
        let changes: [AssignmentChange] = [
            self.state.cluster == nil ? .bootstrap(cluster, servers) : .voters(servers), .era(self.state.era.etcd),
        ]
        return self.begin(changes, answers: [], at: Ballot(term: term, sequence: 0))
    }

    mutating func propose(_ write: LeadingAssignments.Write) {
        var state = self.state
        for change in write.changes { state.apply(change, ballot: write.ballot, mutation: self.mutation) }
        let proposal = EtcdGoal.Write(base: self.position, ballot: write.ballot, state: state)
        self.leading?.proposal = proposal
        self.leading?.phase = .writing(write)
    }

    /// Writes a peer's state, which has grown from this leader's. The write is no change of the leader's own, so a peer that is
    /// still further ahead can do the same.
    mutating func propose(later state: AssignmentState, storedAt stored: Ballot) {
        guard var leading = self.leading else { return }
        let ballot = Ballot(term: leading.term, sequence: self.ballot.sequence + 1)
        let history: History =
            state.history.accounts(for: stored)
            ? state.history.passedOn(at: ballot) : state.history.adding(writeAt: ballot, run: leading.run)
        var next: AssignmentState = state
        next.records?[History.recordKey] = history.bytes
        // No server takes a lower epoch, and a term's first write may have raised it.
        next.voters = VoterSet(epoch: max(state.voters.epoch, self.state.voters.epoch), voters: state.voters.voters)
        leading.proposal = EtcdGoal.Write(base: self.position, ballot: ballot, state: next)
        leading.phase = .writing(LeadingAssignments.Write(base: self.ballot, ballot: ballot, changes: [], answers: []))
        // What is known about a port may concern an earlier grant of it.
        leading.left = [:]
        leading.unusedSince = [:]
        self.leading = leading
    }

    /// etcd holds the proposal.
    /// - Parameter records: as etcd reports them. They equal the proposal's, but share their storage with the mirror that the
    ///   next proposal is compared with.
    mutating func proposalCommitted(records: Records?, _ context: AssignmentsContext, now: Instant) -> [AssignmentsAction] {
        guard var proposal = self.leading?.proposal, case .writing(let write) = self.leading?.phase else { return [] }
        proposal.state.records = records
        // Confirmations that arrived during the write were for the port's previous grant.
        for case .grant(let port, _) in write.changes { self.leading?.left[port] = nil }
        self.leading?.proposal = nil
        self.leading?.phase = .idle
        self.leading?.givesUpAt = nil
        if proposal.state.era.engine == .embedded { self.leading = nil }
        let actions = self.replace(with: proposal.state, at: proposal.ballot, now)
        return self.answers(of: write) + actions + self.proceed(context, now)
    }

    /// Adds the servers that are new, or have a new state directory.
    mutating func enlistServers(_ context: AssignmentsContext, now: Instant) -> [AssignmentsAction] {
        guard let leading = self.leading, case .idle = leading.phase, leading.cleanups.isEmpty else { return [] }
        let servers = self.servers(context)
        guard servers != self.state.voters else { return [] }
        self.leading?.cleanups.append(.voters(servers))
        return self.proceed(context, now)
    }

    private func servers(_ context: AssignmentsContext) -> VoterSet {
        let known = self.state.voters
        let records: Records = self.state.records ?? [:]
        let linked: [Voter] = context.servers.keys.filter { !self.state.retired.contains($0) }.compactMap { name in
            context.voter(at: name).map { Voter(name: name, id: $0) }
        }
        let present: [Voter] = linked.filter { !records.hasRemoved($0) }
        guard !present.allSatisfy(known.contains) else { return known }
        let absent = known.voters.filter { voter in !present.contains { $0.name == voter.name } }
        return VoterSet(epoch: known.epoch + 1, voters: present + absent)
    }

    // MARK: As any server

    /// Takes a later state from etcd.
    mutating func adopt(_ state: AssignmentState, at ballot: Ballot, now: Instant) -> [AssignmentsAction] {
        self.leading = nil
        return self.replace(with: state, at: ballot, now)
    }

    /// Takes a peer's state, and treats it like one from its own disk: the peer may be behind too.
    mutating func adopt(copy state: AssignmentState, ballot: Ballot, settled: Ballot, now: Instant) -> [AssignmentsAction] {
        self = Assignments(
            own: self.own, configuration: self.configuration, state: state, ballot: ballot, settledBallot: settled,
            mutation: self.mutation)
        return [.keep, .settled] + self.leave(now)
    }

    private mutating func replace(with state: AssignmentState, at ballot: Ballot, _ now: Instant) -> [AssignmentsAction] {
        self.state = state
        self.ballot = ballot
        self.settledBallot = ballot
        // The last state that etcd got may be long out of date.
        self.settle(at: ballot, isLatest: state.era.phase == .etcd)
        return [.keep, .settled] + self.leave(now)
    }

    // MARK: Migration

    /// Writes the state with which this engine ends. The request is left unanswered, so that it is retransmitted and answered
    /// by the first leader of the other engine.
    func migrate(
        to engine: EngineKind, _ waiter: inout LeadingAssignments.Waiter, _ confirmed: UInt64, _ context: AssignmentsContext,
        _ work: inout Batch
    ) -> Bool {
        guard engine != self.state.era.engine else { return self.tell(.done, &waiter, confirmed, context, &work) }
        let voters = self.state.voters
        let down = voters.voters.filter { context.voter(at: $0.name) != $0.id }.map(\.name)
        guard engine == .etcd || voters.voters.count - down.count >= voters.quorum else {
            let reason = "the embedded engine needs a majority of the servers: start or remove \(down.joined(separator: ", "))"
            return self.tell(.refused(reason), &waiter, confirmed, context, &work)
        }
        work.add(.era(self.state.era.next))
        return true
    }
}

extension StatePosition {
    /// A handover counts only once it is committed: until then Raft may still discard it.
    init(of state: AssignmentState, ballot: Ballot, settled: Ballot) {
        let isPending = state.era.phase == .handover && settled < ballot
        self.init(era: isPending ? Era(state.era.number - 1) : state.era, ballot: settled)
    }
}
