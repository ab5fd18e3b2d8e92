import ClusterAPI
import Support
import TunnelWire

/// One server's cluster logic. It combines gossip (membership and registry) with consensus (the assignments, and the election
/// of one of the two engines). These do not know of each other; it passes information between them.
///
/// Sans-IO: it takes an event, the time and a source of randomness, and returns actions. The same inputs give the same actions,
/// which makes whole clusters reproducible from one seed.
package struct ClusterNode: Sendable {
    package private(set) var configuration: ClusterConfiguration
    var membership: Membership
    package internal(set) var registry: Registry
    var election: Election
    /// Cached, because it is costly to compute.
    private(set) var configuredBootstrapPeers: Electorate.BootstrapPeers
    var etcd: EtcdElection
    var reporting: ReportSchedule
    /// The request to migrate to etcd for which the leader is checking the servers.
    var migration: (id: UInt64, until: Instant)?
    var assignments: Assignments
    var generation: UInt64
    var store = StoreQueue()
    /// The peers with a control link.
    var linked: [ServerName: PeerIdentity] = [:]
    /// The linked peers with which members have been exchanged; only they take part in registry exchanges.
    var synced: Set<ServerName> = []
    /// Digests that arrived before the member exchange, which uses another connection.
    var earlyDigests: [ServerName: RegistryMessage] = [:]
    var refusals: [ServerName: Refusal] = [:]
    var offers = OfferSchedule()
    var requests = PendingRequests()
    var claims = PortClaims()
    var drains: DrainTurn
    /// When the leader next checks the distribution of clients.
    var spreadAt: Instant
    /// A bootstrap that an operator has requested.
    var bootstrap: (bootstrapPeers: Electorate.BootstrapPeers, id: UInt64, until: Instant)?
    var hasLeft = false
    package internal(set) var suspension: Suspension?
    private var announced: Leadership?
    var announcedPorts: (position: StatePosition, isCurrent: Bool)?
    private var announcedRecords = Records()
    private var announcedGoal: EtcdGoal?
    var actions: [ClusterAction] = []

    /// - Parameter stored: the state of the previous run; nil for an empty disk.
    package init(
        configuration: ClusterConfiguration, stored: StoredState?, now: Instant, rng: inout some RandomNumberGenerator
    ) {
        let stored = stored ?? StoredState()
        self.configuration = configuration
        self.configuredBootstrapPeers = configuration.bootstrapPeers
        self.spreadAt = now + Self.spreadInterval
        self.drains = DrainTurn(from: now)
        self.etcd = EtcdElection(timing: EtcdTiming(electionTimeout: configuration.electionTimeout), now: now)
        self.etcd.highestTerm = stored.term
        self.reporting = ReportSchedule(nextAt: now)
        self.generation = stored.generation + 1
        self.membership = Membership(
            own: configuration.name, addresses: configuration.addresses, id: configuration.id, instance: configuration.instance,
            incarnation: Incarnation(generation: self.generation), configuration: configuration.membership, now: now)
        self.registry = Registry(
            own: configuration.name, generation: self.generation, configuration: configuration.registry, now: now)
        self.election = Election(
            own: configuration.voter, term: stored.term, votedFor: stored.votedFor,
            configuration: ElectionConfiguration(timeout: configuration.electionTimeout, isAlone: configuration.isAlone),
            mutation: configuration.mutation, now: now, rng: &rng)
        self.assignments = Assignments(
            own: configuration.voter,
            configuration: AssignmentsConfiguration(
                ports: configuration.ports, retention: configuration.portRetention,
                commitTimeout: configuration.electionTimeout * 2),
            state: stored.state, ballot: stored.ballot, settledBallot: stored.settled, mutation: configuration.mutation)
        if self.isUntouchedRestore, !configuration.isAlone { self.suspension = .listening }
    }

    // MARK: Reading

    /// When `timer` is due.
    package var deadline: Instant? {
        guard self.store.last > 0 else { return Instant(nanoseconds: .min) }
        var deadline = Instant.earlier(self.membership.deadline, self.registry.deadline)
        deadline = Instant.earlier(deadline, self.electionDeadline)
        if self.involvesEtcd {
            deadline = Instant.earlier(deadline, Instant.earlier(self.reporting.nextAt, self.etcd.lease?.until))
        }
        deadline = Instant.earlier(deadline, self.assignments.deadline)
        deadline = Instant.earlier(deadline, self.bootstrap?.until)
        deadline = Instant.earlier(deadline, self.isLeading ? self.spreadAt : nil)
        return Instant.earlier(deadline, self.requests.deadline)
    }

    private var electionDeadline: Instant? {
        self.runsRaft && !self.hasLeft && self.suspension == nil ? self.election.deadline : nil
    }

    /// Sorted by name, and including this server.
    package var members: [MemberView] { self.membership.members }

    /// The assigned ports that this server knows to be committed.
    package var mappedPorts: [MappedPort] { self.assignments.ports }

    /// The state that must be persisted.
    package var stored: StoredState {
        StoredState(
            generation: self.generation, term: self.election.term, votedFor: self.election.votedFor,
            state: self.assignments.state, ballot: self.assignments.ballot, settled: self.assignments.settledBallot)
    }

    /// Of the state whose ports and records have been reported.
    package var committed: CommitIndex {
        CommitIndex(era: self.assignments.position.era.number, ballot: self.assignments.position.ballot)
    }

    /// The former voters that have not been declared gone.
    package var retired: Set<ServerName> { self.assignments.state.retired }

    package var etcdEndpoint: String? { self.announcedGoal == nil ? nil : self.etcd.view?.endpoint }

    /// The end of the leader's lease; nil without one.
    package var leaseEnds: Instant? { self.election.leaseEnds }

    var electorate: Electorate {
        let bootstrapPeers = self.bootstrap?.bootstrapPeers ?? self.configuredBootstrapPeers
        return Electorate(
            voters: self.assignments.state.voters, settledEpoch: self.assignments.settled.voters.epoch,
            cluster: self.assignments.state.cluster, ballot: self.assignments.ballot,
            bootstrapPeers: self.configuration.engine == .embedded ? bootstrapPeers : nil, mutation: self.configuration.mutation
        )
    }

    var context: AssignmentsContext {
        var context = AssignmentsContext(
            term: self.term, nextRound: self.engine == .etcd ? self.etcd.round + 1 : self.election.nextRound,
            servers: Dictionary(
                self.members.map { ($0.name, self.isMet($0.name) ? $0.id : nil) }, uniquingKeysWith: { first, _ in first }),
            claimed: self.claims.ports, registered: self.claims.picked,
            reachable: Set(self.linked.keys).union([self.configuration.name]))
        context.carried = self.claims.carried
        return context
    }

    /// Whether a linked member's record comes from the linked process, and not from an earlier one that may have had another
    /// disk.
    private func isMet(_ name: ServerName) -> Bool {
        self.linked[name].map { self.membership.records[name]?.instance == $0.instance } ?? true
    }

    /// The peers that take part in registry exchanges.
    var registryPeers: [ServerName] { self.synced.sorted() }

    // MARK: Events

    package mutating func on(
        _ event: ClusterEvent, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [ClusterAction] {
        if self.store.last == 0 { self.start(now, &rng) }
        // After a pause the lease may have expired, so the election timer runs before the event.
        self.followEtcd(now, &rng)
        let isElectionDue = self.electionDeadline.map { $0 <= now } ?? false
        if isElectionDue { self.electionTimer(now, &rng) }
        self.handle(event, now, &rng)
        // The timer would have done this too, and without heartbeats it does not fire again for a long time.
        if isElectionDue, self.configuration.isAlone { self.repeatRequests(now, &rng) }
        self.followEtcd(now, &rng)
        if self.engine == .etcd, self.leadership != self.announced { self.repeatRequests(now, &rng) }
        self.announce()
        self.announceToEtcd(now)
        defer { self.actions = [] }
        return self.actions
    }

    private mutating func handle(_ event: ClusterEvent, _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        switch event {
        case .timer: self.timer(now, &rng)
        case .linked(let peer): self.link(peer, now, &rng)
        case .unlinked(let name, let ending): self.unlink(name, ending, now, &rng)
        case .dataLinked(let name): if self.synced.contains(name) { self.perform(self.registry.joined(name, now: now)) }
        case .dialRefused(let name): self.perform(self.membership.dialRefused(name, now: now, rng: &rng), now, &rng)
        case .received(let message, let name): self.receive(message, from: name, now, &rng)
        case .stored(let ticket): self.stored(ticket, now, &rng)
        case .set(let key, let record):
            self.set(key, record, now)
            if key.kind == .server { self.yieldLeadership(now, &rng) }
        case .request(let id, let request): self.request(id, .port(request), now, &rng)
        case .withdraw(let id): self.requests.remove(id)
        case .unbound(let port, let token):
            self.perform(self.assignments.left(port, token: token, leader: self.leader, now: now), now, &rng)
        case .administer(let id, let command): self.administer(id, command, now, &rng)
        case .staleSession(let client, let instance, let owner):
            if self.isReachable(owner) {
                self.actions.append(.send(.duty(.challenge(client: client, instance: instance)), to: owner))
            }
        case .requestDrain(let id): self.request(id, .drain, now, &rng)
        case .suspend(let suspension): self.suspend(suspension, now, &rng)
        case .removedElsewhere:
            self.assignments.noteOwnRemoval()
            self.announcedPorts = nil
            self.save()
        case .leave: self.leave(now, &rng)
        case .restart(let span): self.restart(within: span, now, &rng)
        case .configured(let peers): self.configure(peers)
        case .configuredEngine(let engine): self.configuration.engine = engine
        case .configuredPorts(let ports): self.assignments.configuration.ports = ports
        case .etcd(let view): self.etcd.view = view
        }
    }

    /// Every vote and acknowledgement waits for this write, because the state that the server starts with may not have reached
    /// the disk yet. Gossip does not, because routing needs it. After a crash the next run may therefore reuse the generation,
    /// as it would after a lost disk, and the peers then make it take a higher one.
    private mutating func start(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        self.save()
        self.perform(self.assignments.leave(now), now, &rng)
    }

    /// Changes the bootstrap peers. After the bootstrap, only the voter set matters.
    private mutating func configure(_ peers: [PeerAddress]) {
        self.configuration.peers = peers
        self.configuredBootstrapPeers = self.configuration.bootstrapPeers
    }

    private mutating func timer(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        if let due = self.membership.deadline, due <= now {
            self.perform(self.membership.onTimer(now: now, rng: &rng), now, &rng)
        }
        if let due = self.registry.deadline, due <= now {
            self.perform(self.registry.onTimer(peers: self.registryPeers, now: now, rng: &rng))
        }
        if let due = self.assignments.deadline, due <= now {
            self.perform(self.assignments.onTimer(self.context, leader: self.leader, now: now), now, &rng)
        }
        if let bootstrap = self.bootstrap, bootstrap.until <= now {
            self.bootstrap = nil
            let reason = "not all linked servers agreed to the bootstrap: see their logs"
            self.actions.append(.answered(id: bootstrap.id, .refused(self.engine == .etcd ? self.reasonForNoEtcdLeader : reason)))
        }
        self.reportTimer(now, &rng)
        self.spread(now)
        self.repeatRequests(now, &rng)
    }

    // MARK: Reporting

    /// Reports changes of the leadership, the ports and the records.
    private mutating func announce() {
        let leadership = self.leadership
        if leadership != self.announced {
            self.announced = leadership
            self.actions.append(.leadershipChanged(leadership))
        }
        let ports = (position: self.assignments.position, isCurrent: self.assignments.isCurrent)
        if self.announcedPorts.map({ $0 != ports }) ?? true {
            self.announcedPorts = ports
            self.actions.append(.portsChanged(self.assignments.ports))
            let records = self.assignments.settled.records ?? [:]
            // Every write changes the history, which concerns only the engine.
            let changes = records.changes(since: self.announcedRecords).filter { $0.key != History.recordKey }
            if !changes.isEmpty { self.actions.append(.recordsChanged(changes)) }
            self.announcedRecords = records
        }
    }

    /// Comes after `announce`, so that a leader has stepped down here before its key is deleted.
    private mutating func announceToEtcd(_ now: Instant) {
        self.reportIfChanged()
        let goal = self.etcdGoal(now)
        if goal != self.announcedGoal { self.actions.append(.etcd(goal)) }
        self.announcedGoal = goal
    }

    /// Requests a write of the current state, and returns the ticket that will confirm it.
    @discardableResult
    mutating func save() -> UInt64 {
        let mark = StoreQueue.Mark(
            generation: self.generation, term: self.election.term, votedFor: self.election.votedFor,
            ballot: self.assignments.ballot, settled: self.assignments.settledBallot, era: self.assignments.state.era,
            isRemoved: self.isRemoved)
        let (ticket, isNew) = self.store.ticket(mark)
        if isNew { self.actions.append(.store(self.stored, ticket: ticket)) }
        return ticket
    }
}
