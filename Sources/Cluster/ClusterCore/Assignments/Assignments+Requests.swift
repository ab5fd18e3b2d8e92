import ClusterAPI
import Support
import TunnelWire

extension Assignments {
    // MARK: Requests

    mutating func ask(
        _ id: UInt64, _ request: LeaderRequest, from name: ServerName, _ context: AssignmentsContext, _ now: Instant
    ) -> [AssignmentsAction] {
        guard self.leading != nil else { return [] }
        if case .command(.forgetVoter(let name)) = request, !(context.reachable ?? []).contains(name) {
            self.leading?.gone.insert(name)
        }
        self.leading?.add(LeadingAssignments.Waiter(asker: name, id: id, request: request, round: nil))
        return self.proceed(context, now)
    }

    /// A quorum has acknowledged this heartbeat round, so this server is still the leader.
    package mutating func confirmed(round: UInt64, _ context: AssignmentsContext, now: Instant) -> [AssignmentsAction] {
        self.leading?.confirmedRound = round
        return self.proceed(context, now)
    }

    /// Answers the requests that the committed state satisfies, and batches the rest into the next write.
    mutating func proceed(_ context: AssignmentsContext, _ now: Instant) -> [AssignmentsAction] {
        // A server that has returned no longer counts as gone, even if its link breaks later.
        self.leading?.gone.subtract(context.reachable ?? [])
        guard var leading = self.leading, leading.isServing, case .idle = leading.phase, !self.isHandingOver,
            !leading.waiters.isEmpty || !leading.cleanups.isEmpty
        else { return [] }
        var work = Batch(state: self.state, ballot: Ballot(term: leading.term, sequence: self.ballot.sequence + 1))
        work.mutation = self.mutation
        for cleanup in leading.cleanups.prefix(Batch.limit) { work.add(cleanup) }
        leading.cleanups.removeFirst(min(Batch.limit, leading.cleanups.count))
        var waiting: [LeadingAssignments.Waiter] = []
        for var waiter in leading.waiters {
            if work.isFull || !self.handle(&waiter, leading.confirmedRound, context, now, &work) { waiting.append(waiter) }
        }
        leading.waiters = waiting
        for port in work.used { leading.unusedSince[port] = nil }
        self.leading = leading
        let actions = work.answers + (work.wantsRound ? [.wantRound] : [])
        guard !work.changes.isEmpty else { return actions }
        return actions + self.beginBatch(work)
    }

    /// False when the request has to wait.
    private func handle(
        _ waiter: inout LeadingAssignments.Waiter, _ confirmed: UInt64, _ context: AssignmentsContext, _ now: Instant,
        _ work: inout Batch
    ) -> Bool {
        switch waiter.request {
        case .port(let request): return self.assign(request, &waiter, confirmed, context, now, &work)
        case .command(let command): return self.administer(command, &waiter, confirmed, context, &work)
        case .drain: return true
        }
    }

    private func assign(
        _ request: PortRequest, _ waiter: inout LeadingAssignments.Waiter, _ confirmed: UInt64,
        _ context: AssignmentsContext, _ now: Instant, _ work: inout Batch
    ) -> Bool {
        // Skip the look-up until the round is confirmed, instead of repeating it for every request that arrives meanwhile.
        if let round = waiter.round, round > confirmed { return false }
        if let (port, grant) = work.grant(of: request) {
            guard work.isUntouched(port) else { return false }
            if !grant.isEnding, grant.installation == request.installation {
                work.used.insert(port)
                return self.tell(.assigned(grant.mapped(to: port)), &waiter, confirmed, context, &work)
            }
            work.grant(port, request, to: waiter)
            return true
        }
        let isAtLimit = work.count(of: request.client) >= AssignmentsConfiguration.portsPerClient
        if !isAtLimit, let port = self.freePort(for: request, context, work) {
            work.grant(port, request, to: waiter)
            return true
        }
        if self.reclaim(for: request, isAtLimit: isAtLimit, context, now, &work) { return false }
        let reason =
            isAtLimit
            ? "a client may have at most \(AssignmentsConfiguration.portsPerClient) dynamic ports: give the others a fixed remote_port"
            : "no mapped port is free in the range allowed for \(request.client)"
        return self.tell(.refused(reason), &waiter, confirmed, context, &work)
    }

    /// Answers from the existing state, but only once a quorum has confirmed the leadership after the request arrived (Raft's
    /// ReadIndex).
    func tell(
        _ outcome: RequestOutcome, _ waiter: inout LeadingAssignments.Waiter, _ confirmed: UInt64, _ context: AssignmentsContext,
        _ work: inout Batch
    ) -> Bool {
        if self.mutation(.answerWithoutRound) || waiter.round.map({ $0 <= confirmed }) ?? false {
            work.answer(waiter, outcome)
            return true
        }
        if waiter.round == nil { waiter.round = context.nextRound }
        work.wantsRound = true
        return false
    }

    /// The port that the exposure had before this cluster existed; otherwise a port that was never assigned; otherwise the one
    /// that has been free for longest.
    private func freePort(for request: PortRequest, _ context: AssignmentsContext, _ work: Batch) -> UInt16? {
        func isFree(_ port: UInt16) -> Bool {
            work.state.grants[port] == nil && context.claimed[port] == nil && request.allows(port)
        }
        let holder = GrantHolder(client: request.client, exposure: request.exposure)
        if let port = context.carried.keys.filter({ $0.holder == holder && isFree($0.port) }).map(\.port).min() { return port }
        let carried = Set(context.carried.keys.map(\.port))
        var best: (rested: Ballot, port: UInt16)?
        for range in self.configuration.ports {
            for port in range where isFree(port) && !carried.contains(port) {
                let rested = work.state.rested[port] ?? .zero
                if rested == .zero { return port }
                if best.map({ (rested, port) < ($0.rested, $0.port) }) ?? true { best = (rested, port) }
            }
        }
        return best?.port
    }

    // MARK: Voters

    private func administer(
        _ command: ClusterCommand, _ waiter: inout LeadingAssignments.Waiter, _ confirmed: UInt64,
        _ context: AssignmentsContext, _ work: inout Batch
    ) -> Bool {
        // One voter change per write, so that the quorums of the old and the new set always intersect.
        guard !work.changesVoters else { return false }
        let voters = self.state.voters
        switch command {
        case .addVoter(let name):
            guard let id = context.voter(at: name) else {
                work.answer(waiter, .refused("no server called \(name) is linked to the leader: start it, then add it"))
                return true
            }
            if let known = voters.voter(named: name) {
                if known.id == id { return self.tell(.done, &waiter, confirmed, context, &work) }
                // The server lost its disk, so its old voter id is removed first. The request stays queued, and the next write
                // adds the new id.
                work.add(.voters(VoterSet(epoch: voters.epoch + 1, voters: voters.voters.filter { $0 != known })))
                return false
            }
            work.add(.voters(VoterSet(epoch: voters.epoch + 1, voters: voters.voters + [Voter(name: name, id: id)])))
            work.answerLater(waiter, .done)
        case .removeVoter(let name):
            guard let known = voters.voter(named: name) else {
                let isKnown = work.state.retired.contains(name) || context.servers[name] != nil
                return self.tell(isKnown ? .done : Self.unknownVoter(name), &waiter, confirmed, context, &work)
            }
            guard voters.voters.count > 1 else {
                let reason = "\(name) is the only voter: add another before you remove it"
                return self.tell(.refused(reason), &waiter, confirmed, context, &work)
            }
            let rest = VoterSet(epoch: voters.epoch + 1, voters: voters.voters.filter { $0 != known })
            let up = rest.voters.count { context.voter(at: $0.name) == $0.id }
            guard up >= rest.quorum || self.state.era.engine == .etcd else {
                let reason =
                    "without \(name) only \(up) of \(rest.voters.count) voters would be up: start or remove the others first"
                return self.tell(.refused(reason), &waiter, confirmed, context, &work)
            }
            work.add(.voters(rest))
            work.answerLater(waiter, .done)
        case .forgetVoter(let name): return self.forget(name, &waiter, confirmed, context, &work)
        case .write(let writes): return self.write(writes, &waiter, confirmed, context, &work)
        case .migrate(let engine): return self.migrate(to: engine, &waiter, confirmed, context, &work)
        case .bootstrap: work.answer(waiter, .refused("this server already belongs to a cluster"))
        case .transfer: work.answer(waiter, .refused("a leadership transfer is not an assignment change"))
        }
        return true
    }

    /// Stops waiting for a removed voter when ports are reclaimed. A reachable one is kept: it may still listen on ports.
    private func forget(
        _ name: ServerName, _ waiter: inout LeadingAssignments.Waiter, _ confirmed: UInt64, _ context: AssignmentsContext,
        _ work: inout Batch
    ) -> Bool {
        guard self.state.voters.voter(named: name) == nil else {
            let reason = "\(name) is a voter again: repeat the command to remove it"
            return self.tell(.refused(reason), &waiter, confirmed, context, &work)
        }
        guard work.state.retired.contains(name), !(context.reachable ?? []).contains(name) else {
            let isKnown = work.state.retired.contains(name) || context.servers[name] != nil
            return self.tell(isKnown ? .done : Self.unknownVoter(name), &waiter, confirmed, context, &work)
        }
        work.add(.forget(name))
        work.answerLater(waiter, .done)
        return true
    }

    private static func unknownVoter(_ name: ServerName) -> RequestOutcome {
        .refused("no server called \(name) is or was a voter")
    }

    // MARK: Reclaiming ports

    mutating func unbound(
        _ port: UInt16, _ token: Ballot, by name: ServerName, _ context: AssignmentsContext, _ now: Instant
    ) -> [AssignmentsAction] {
        guard self.leading != nil, let grant = self.state.grants[port],
            (grant.isEnding && grant.token == token) || self.mutation(.releaseWithoutToken)
        else { return [] }
        self.leading?.left[port, default: []].insert(name)
        let isUnboundEverywhere = self.leading.map { self.listeners(context).isSubset(of: $0.left[port] ?? []) } ?? false
        guard isUnboundEverywhere || self.mutation(.reuseEarly) else { return [] }
        let change = AssignmentChange.free(port, token: token)
        self.leading?.left[port] = nil
        if let cleanups = self.leading?.cleanups, !cleanups.contains(change) { self.leading?.cleanups.append(change) }
        return self.proceed(context, now)
    }

    private mutating func beginBatch(_ batch: Batch) -> [AssignmentsAction] {
        for change in batch.changes {
            if case .grant(let port, _) = change {
                self.leading?.left[port] = nil
                self.leading?.unusedSince[port] = nil
            }
        }
        return self.begin(batch.changes, answers: batch.later, at: batch.ballot)
    }
}

/// The next write while it is being assembled.
struct Batch {
    /// The history takes the last place of a write.
    static let limit: Int = AssignmentsMessage.changeLimit - 1

    /// The state with the changes so far applied.
    private(set) var state: AssignmentState
    let ballot: Ballot
    private(set) var changes: [AssignmentChange] = []
    /// Answers that can be sent at once.
    private(set) var answers: [AssignmentsAction] = []
    /// Answers that are sent when the write is committed.
    private(set) var later: [(ServerName, UInt64, RequestOutcome)] = []
    var wantsRound = false
    /// Ports that their holder has requested again: its registration is still on the way to this server.
    var used: Set<UInt16> = []
    /// Ports that are being reclaimed for a waiting request.
    var awaited: Set<UInt16> = []
    private(set) var changesVoters = false
    private var touched: Set<UInt16> = []
    private(set) var touchedRecords: Set<String> = []
    var mutation = Mutation(nil)

    private var ports: [GrantHolder: UInt16] = [:]

    init(state: AssignmentState, ballot: Ballot) {
        self.state = state
        self.ballot = ballot
        for (port, grant) in state.grants { self.ports[GrantHolder(grant)] = port }
    }

    /// The port that a client's exposure has.
    func grant(of request: PortRequest) -> (port: UInt16, grant: PortGrant)? {
        guard let port = self.ports[GrantHolder(client: request.client, exposure: request.exposure)],
            let grant = self.state.grants[port]
        else { return nil }
        return (port, grant)
    }

    /// The number of a client's ports, including unused ones.
    func count(of client: String) -> Int { self.state.grants.values.count { $0.client == client } }

    var isFull: Bool { self.changes.count >= Self.limit }

    func isUntouched(_ port: UInt16) -> Bool { !self.touched.contains(port) }

    mutating func add(_ change: AssignmentChange) {
        self.state.apply(change, ballot: self.ballot, mutation: self.mutation)
        self.changes.append(change)
        switch change {
        case .grant(let port, let grant):
            self.touched.insert(port)
            self.ports[GrantHolder(grant)] = port
        case .end(let port, _), .free(let port, _): self.touched.insert(port)
        case .voters, .bootstrap, .era: self.changesVoters = true
        case .record(let key, _): self.touchedRecords.insert(key)
        case .forget: break
        }
    }

    mutating func grant(_ port: UInt16, _ request: PortRequest, to waiter: LeadingAssignments.Waiter) {
        let grant = PortGrant(
            client: request.client, installation: request.installation, exposure: request.exposure, token: self.ballot)
        self.add(.grant(port, grant))
        self.answerLater(waiter, .assigned(grant.mapped(to: port)))
    }

    mutating func answer(_ waiter: LeadingAssignments.Waiter, _ outcome: RequestOutcome) {
        self.answers.append(.send(.answer(id: waiter.id, outcome), to: waiter.asker))
    }

    mutating func answerLater(_ waiter: LeadingAssignments.Waiter, _ outcome: RequestOutcome) {
        self.later.append((waiter.asker, waiter.id, outcome))
    }
}
