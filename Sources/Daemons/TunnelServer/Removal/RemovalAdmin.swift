import AdminModel
import ClusterAPI
import ClusterRecords
import Logging
import Support
import TunnelWire

/// Carries out a `RemovalPlan`. Every step can be repeated, so a second run finishes an interrupted one.
struct RemovalAdmin {
    /// How long a running machine is given to take its removal in.
    private static let departureTime: Duration = .seconds(5)

    /// Longer than an election takes with either engine.
    private static let electionTime: Duration = .seconds(15)

    let shared: SharedState
    let writer: RecordWriter
    let rotation: SecretRotation
    /// The clients that this server reports as missing.
    let missing: Set<String>

    func remove(_ request: RemovalRequest) async throws -> RemovalResult {
        let plan: RemovalPlan = await self.plan(for: request.name)
        if let suspension = plan.view.suspension { throw AdminError(503, suspension.description) }
        var result: RemovalResult = try plan.result(for: request.role, now: .now())
        guard
            await self.shared.cluster.view(within: Self.electionTime, until: { $0.leadership?.leader != nil }).leadership?.leader
                != nil
        else {
            throw AdminError(
                503,
                "a removal needs a leader; see gotunnelctl doctor, "
                    + "and \"Recover from a lost majority\" in docs/tasks/replace-a-controller.md")
        }
        if request.dryRun ?? false { return result }
        switch result.role {
        case .worker: try await self.removeWorker(plan.name)
        case .controller: try await self.removeController(plan)
        }
        self.shared.logger.notice("machine was removed", metadata: ["name": "\(plan.name)", "role": "\(result.role.rawValue)"])
        let confirmation: Confirmation = await Confirmation.collect(from: self.shared.cluster)
        for (server, reason) in confirmation.missing.sorted(by: { $0.key < $1.key }) {
            result.remaining.append("\(server) has not confirmed the removal, and may still accept \(plan.name): \(reason)")
        }
        if result.role == .controller, self.shared.enrolment.records.rotationIsDue != nil {
            result.remaining.insert(contentsOf: await self.rotate(without: plan.name), at: 0)
        }
        if let split = self.shared.split.current.status { result.remaining.append("\(split.message); see gotunnelctl doctor") }
        return result
    }

    /// `gotunnelctl cluster remove`: takes the vote. A second run stops listing a server that is down, which may return as a learner.
    func removeVoter(_ name: ServerName) async throws -> ActionResult {
        let plan: RemovalPlan = await self.plan(for: name)
        let isFormer: Bool = plan.view.records.formerController(name) != nil
        if plan.isWorker, !plan.isController, !isFormer {
            throw AdminError(409, "\(name) is a worker, and has no vote; to remove it, run gotunnelctl remove \(name)")
        }
        if plan.voter != nil || plan.view.retired.contains(name) || !isFormer { try await self.takeVote(plan) }
        let next: String = "if it is gone for good, run gotunnelctl remove \(name)"
        guard plan.voter == nil else { return ActionResult("\(ClusterChange.remove(voter: name).success); \(next)") }
        guard name != plan.own, !plan.view.linked.contains(name) else {
            return ActionResult("\(name) has no vote, and still runs; \(next)")
        }
        try await self.retire(plan, isFinal: false)
        return ActionResult("the cluster no longer lists \(name), or waits for it; it returns as a learner if it starts")
    }

    private func plan(for name: String) async -> RemovalPlan {
        let directory: ClusterDirectory = self.shared.directory
        var plan = RemovalPlan(name: name, own: self.shared.name, view: await self.shared.cluster.view())
        plan.known = directory.knownPeers
        plan.isOnline = directory.clientNames.contains(name)
        plan.isMissed = self.missing.contains(name) || self.shared.routing.isTunnelled(name)
        plan.isNode = self.shared.routing.watcher?.withView { $0.nodes.objects.values.contains { $0.name == name } } ?? false
        plan.isControlPlaneNode = self.shared.routing.watcher?.withView { $0.node(named: name)?.isControlPlane } ?? false
        plan.reservedPorts = (directory.reservations[name]?.ports ?? []).filter { !$0.isReleased }.map(\.port.number).sorted()
        plan.dependants = directory.registrations.filter { Array($1.keys) == [name] && directory.ownRecord(of: $0) == nil }.keys
            .sorted()
        plan.hasClusterSecret = !(self.shared.settings.current.cluster?.secrets ?? []).isEmpty
        return plan
    }

    private func removeWorker(_ name: String) async throws {
        // Record the removal first, so that the name is still known after an interruption.
        try await self.writer.administer { $0.noteRemoval(ofWorker: name) }
        // This server's copy may have lacked an invitation, so it ends only with a transaction that finds nothing.
        while try await self.writer.administer({ $0.revoke(name) }) != RecordTransaction.Revocation() {}
        // A server that still has its session would reserve its ports again.
        _ = await Confirmation.collect(from: self.shared.cluster)
        let directory: ClusterDirectory = self.shared.directory
        for reservation in directory.reservations[name]?.ports ?? [] where !reservation.isReleased {
            directory.release(reservation.port, of: name)
        }
    }

    private func removeController(_ plan: RemovalPlan) async throws {
        let name: ServerName = plan.name
        if plan.voter != nil { try await self.takeVote(plan) }
        // Before the record of its removal, after which a repeated command finds nothing to do.
        if plan.needsRotation { try await self.writer.administer { $0.requireRotation(without: name) } }
        try await self.retire(plan, isFinal: true)
        let view: ClusterView = await self.shared.cluster.view(within: Self.departureTime) { view in
            !view.linked.contains(name) && !view.members.contains { $0.name == name }
        }
        guard !view.linked.contains(name) else {
            throw AdminError(
                409, "\(name) has lost its vote but still runs; stop it, then repeat this command")
        }
        if view.retired.contains(name) { try await self.shared.cluster.perform(.forgetVoter(name)) }
    }

    /// Returns what is left for the operator.
    private func rotate(without name: ServerName) async -> [String] {
        do {
            try await self.rotation.rotateAfterRemoval()
            return ["the cluster secret is replaced, so make a new backup"]
        } catch {
            return ["it still knows the cluster secret, which the leader replaces as soon as it can: \(error)"]
                + self.shared.enrolment.records.waysBack(for: name, as: .controller, at: .now())
        }
    }

    private func takeVote(_ plan: RemovalPlan) async throws {
        let name: ServerName = plan.name
        // Otherwise a controller whose join is unfinished would make itself a voter again.
        if self.shared.enrolment.contains(RecordKind.controller.key(name)) {
            try await self.writer.administer { $0.completeJoin(ofController: name) }
        }
        try await self.shared.cluster.perform(.removeVoter(name))
    }

    private func retire(_ plan: RemovalPlan, isFinal: Bool) async throws {
        let former: FormerController = plan.formerController(isFinal: isFinal)
        while try await !self.writer.administer({ [name = plan.name] in $0.retire(controller: name, as: former) }) {}
    }
}

extension ClusterEngine {
    /// `administer` for the admin API, with its errors.
    func perform(_ command: ClusterCommand) async throws {
        let outcome: RequestOutcome
        do {
            outcome = try await self.administer(command)
        } catch {
            throw AdminError(504, "\(error)")
        }
        switch outcome {
        case .done, .assigned: return
        case .refused(let reason): throw AdminError(409, reason)
        case .conflict: throw AdminError(409, "the cluster changed meanwhile: try again")
        }
    }
}
