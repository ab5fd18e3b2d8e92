import ClusterAPI
import Support
import TunnelWire

/// Performs the actions of the four state machines and passes information between them.
extension ClusterNode {
    // MARK: Messages

    mutating func receive(
        _ message: ClusterMessage, from name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        guard self.linked[name] != nil, !self.hasLeft else { return }
        switch message {
        case .membership(let message):
            self.perform(self.membership.received(message, from: name, now: now, rng: &rng), now, &rng)
            self.sync(name, now)
        case .registry(let message):
            guard self.synced.contains(name) else {
                if case .digest = message { self.earlyDigests[name] = message }
                return
            }
            self.perform(self.registry.received(message, from: name, peers: self.registryPeers, now: now))
        case .election(let message):
            guard self.sharesRaft(with: name) else { return }
            if case .heartbeat(let heartbeat) = message, self.refusals[name] == .behind(term: heartbeat.term) {
                self.repeatOffer(to: name, after: heartbeat, now)
                return
            }
            if case .heartbeatReply(let reply) = message { self.checkTerm(by: reply, now, &rng) }
            self.perform(self.election.received(message, from: name, self.electorate, now: now, rng: &rng), now, &rng)
            if case .heartbeat(let heartbeat) = message { self.follow(heartbeat, now, &rng) }
        case .assignments(let message):
            guard !message.isRaft || self.sharesRaft(with: name) else { return }
            self.receive(message, from: name, now, &rng)
        case .engine(let message): self.receive(message, from: name, now, &rng)
        case .duty(.challenge(let client, let instance)):
            self.actions.append(.challenge(client: client, instance: instance))
        case .duty(.report(let report)):
            // Another leader may have brought the peer up to date.
            if report.enforced == self.committed { self.refusals[name] = nil }
        case .duty(.spread(let count, let target)):
            guard name == self.leader else { return }
            self.actions.append(.spread(Int(clamping: count), to: target))
        }
    }

    /// Members are exchanged before the registry, so that a server that lost its disk has learned its generation by then.
    private mutating func sync(_ name: ServerName, _ now: Instant) {
        guard !self.synced.contains(name), self.membership.hasSynced(with: name) else { return }
        self.synced.insert(name)
        self.perform(self.registry.joined(name, now: now))
        guard let question = self.earlyDigests.removeValue(forKey: name) else { return }
        self.perform(self.registry.received(question, from: name, peers: self.registryPeers, now: now))
    }

    private mutating func follow(
        _ heartbeat: LeaderHeartbeat, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        guard heartbeat.term == self.election.term, self.election.leader == heartbeat.leader.name, !self.election.isLeading else {
            return
        }
        self.perform(self.assignments.heard(committed: heartbeat.committed, self.context, now: now), now, &rng)
        self.repeatRequests(now, &rng)
    }

    mutating func receive(
        _ message: AssignmentsMessage, from name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        switch message {
        case .write(_, let ballot, _), .install(let ballot, _):
            self.perform(self.election.heard(term: ballot.term, leader: name, now: now, rng: &rng), now, &rng)
        case .written(let term, _, _), .fetch(let term), .fetched(let term, _, _):
            self.perform(self.election.heard(term: term, leader: nil, now: now, rng: &rng), now, &rng)
        case .answer(let id, let outcome):
            if self.requests.remove(id) { self.actions.append(.answered(id: id, outcome)) }
            return
        case .request(let id, .command(.transfer(let target))):
            self.transfer(id, target, askedBy: name, now, &rng)
            return
        case .request(let id, .command(.migrate(.etcd))) where self.engine == .embedded:
            self.prepareMigration(id, askedBy: name, now, &rng)
            return
        case .request(let id, .drain):
            self.grantDrain(id, to: name, now, &rng)
            return
        case .request, .unbound: break
        }
        guard self.admits(message, from: name, now, &rng) else { return }
        self.perform(self.assignments.received(message, from: name, self.context, now: now), now, &rng)
    }

    /// Sends to a peer, or delivers locally.
    private mutating func send(
        _ message: AssignmentsMessage, to name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        guard name == self.configuration.name else {
            self.send(.assignments(message), to: name)
            return
        }
        self.receive(message, from: name, now, &rng)
    }

    mutating func answer(
        _ id: UInt64, _ outcome: RequestOutcome, to name: ServerName, _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        self.send(.answer(id: id, outcome), to: name, now, &rng)
    }

    func isReachable(_ name: ServerName) -> Bool { self.linked[name] != nil }

    private mutating func send(_ message: ClusterMessage, to name: ServerName) {
        if self.isReachable(name) { self.actions.append(.send(message, to: name)) }
    }

    /// For Raft's messages, which would only make a server with another state follow this one in vain.
    private mutating func broadcast(_ message: ClusterMessage) {
        for name in self.linked.keys.sorted() where self.refusals[name] != .diverged {
            self.actions.append(.send(message, to: name))
        }
    }

    // MARK: Membership

    mutating func perform(
        _ actions: [MembershipAction], _ now: Instant, _ rng: inout some RandomNumberGenerator
    ) {
        for action in actions {
            switch action {
            case .send(let message, let name): self.send(.membership(message), to: name)
            case .dial(let name): self.actions.append(.dial(name))
            case .raisedGeneration(let generation):
                self.generation = generation
                self.save()
                self.perform(self.registry.raise(generation: generation, peers: self.registryPeers, now: now))
            case .changed(let view): self.changed(view, now)
            case .forgotten(let name): self.actions.append(.memberForgotten(name))
            }
        }
    }

    private mutating func changed(_ view: MemberView, _ now: Instant) {
        self.actions.append(.memberChanged(view))
        guard view.name != self.configuration.name else { return }
        switch view.state {
        case .alive, .suspect, .restarting:
            self.perform(self.registry.ownerShown(view.name, generation: view.incarnation.generation, now: now))
        case .dead, .left: self.perform(self.registry.ownerHidden(view.name, now: now))
        }
    }

    // MARK: Registry

    mutating func perform(_ actions: [RegistryAction]) {
        for action in actions {
            switch action {
            case .send(let message, let name): self.send(.registry(message), to: name)
            case .changed(let owner, let key, let record):
                self.claims.set(owner, key, record)
                self.actions.append(.entryChanged(owner: owner, key, record))
            }
        }
    }

    mutating func set(_ key: RegistryKey, _ record: RegistryRecord?, _ now: Instant) {
        self.claims.set(self.configuration.name, key, record)
        self.perform(self.registry.set(key, record, peers: self.registryPeers, now: now))
    }

    // MARK: Election

    mutating func electionTimer(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        self.perform(self.election.onTimer(self.electorate, now: now, rng: &rng), now, &rng)
    }

    mutating func perform(_ actions: [ElectionAction], _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        for (index, action) in actions.enumerated() {
            switch action {
            case .send(.heartbeatReply(var reply), let name):
                // A reply that has waited for the disk may name an earlier ballot.
                if reply.ballot == self.assignments.ballot { reply.history = self.assignments.state.history.latest }
                self.send(.election(.heartbeatReply(reply)), to: name)
            case .send(let message, let name): self.send(.election(message), to: name)
            case .broadcast(.heartbeat(var heartbeat)):
                heartbeat.committed = self.assignments.settledBallot
                self.broadcast(.election(.heartbeat(heartbeat)))
            case .broadcast(let message): self.broadcast(.election(message))
            case .persist:
                guard self.mustWait(then: .election(Array(actions[(index + 1)...]))) else { continue }
                return
            case .ownVoteStored:
                self.perform(self.election.ownVoteStored(self.electorate, now: now), now, &rng)
            case .won(let grants):
                let cluster = WireID.random(using: &rng)
                self.drains = DrainTurn(from: now + self.configuration.electionTimeout)
                self.perform(self.assignments.won(grants, cluster: cluster, self.context, now: now), now, &rng)
                // Send the first heartbeat now, before the leader starts serving.
                self.electionTimer(now, &rng)
            case .lost: self.assignments.lost()
            case .confirmed(let round):
                self.perform(self.assignments.confirmed(round: round, self.context, now: now), now, &rng)
            case .heard(let name, let ballot):
                self.perform(self.assignments.heard(name, ballot: ballot, self.context, now: now), now, &rng)
            }
        }
    }

    // MARK: Assignments

    mutating func perform(_ actions: [AssignmentsAction], _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        for (index, action) in actions.enumerated() {
            switch action {
            case .send(let message, let name): self.send(message, to: name, now, &rng)
            case .broadcast(let message): self.broadcast(.assignments(message))
            case .persist:
                guard self.mustWait(then: .assignments(Array(actions[(index + 1)...]))) else { continue }
                return
            case .keep: self.save()
            case .ownStored(let ballot):
                self.perform(self.assignments.ownStored(ballot, self.context, now: now), now, &rng)
            case .wantRound where self.engine == .etcd: self.etcd.round += 1
            case .wantRound: _ = self.election.wantRound(now: now)
            case .settled: self.settled()
            case .serving: break
            case .stepDown:
                // A leader that has removed itself hands over, so that the others need not wait for a timeout.
                if !self.electorate.includes(self.configuration.voter), let successor = self.successor(nil) {
                    self.perform(self.election.transfer(to: successor), now, &rng)
                }
                self.perform(self.election.stepDown(now: now, rng: &rng), now, &rng)
            case .unbind(let port, let token): self.actions.append(.unbind(port, token: token))
            }
        }
    }

    private mutating func settled() {
        guard let bootstrap = self.bootstrap, self.assignments.settled.cluster != nil else { return }
        // With etcd the cluster may have existed before, and the request is to write it there again.
        guard self.engine == .embedded || self.isLeading else { return }
        self.bootstrap = nil
        self.actions.append(.answered(id: bootstrap.id, .done))
    }

    // MARK: Disk

    /// False if the state is already on disk. Otherwise `step` is queued until it is.
    private mutating func mustWait(then step: StoreQueue.Step) -> Bool {
        let ticket = self.save()
        guard !self.store.isStored(ticket), !self.configuration.mutation(.skipFsync) else { return false }
        self.store.wait(for: ticket, term: self.election.term, step)
        return true
    }

    mutating func stored(_ ticket: UInt64, _ now: Instant, _ rng: inout some RandomNumberGenerator) {
        self.store.stored(ticket)
        while let (term, step) = self.store.next() {
            // Actions of an earlier term are obsolete.
            guard term == self.election.term else { continue }
            switch step {
            case .election(let actions): self.perform(actions, now, &rng)
            case .assignments(let actions): self.perform(actions, now, &rng)
            }
        }
    }
}
