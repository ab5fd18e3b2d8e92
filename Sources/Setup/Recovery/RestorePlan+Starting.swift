import AdminClient
import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRecords
import Provisioning
import Support

/// The restored server has met controllers that no probe had found.
package struct RestoreConflict: Error {
    package let split: SplitStatus

    /// What to tell the operator once the restore is undone.
    /// - Parameter wayBack: see `UndoPlan`.
    package func refusal(wayBack: String?) -> SetupError {
        let others: [SplitStatus.Controller] = self.split.others
        let names: String = others.map(\.description).joined(separator: ", ")
        let join: String = wayBack.map { "run \($0) there" } ?? "mend the network to it"
        let finding: String
        if others.contains(where: { $0.state == .led || $0.state == .restored }) {
            finding = "the cluster is alive (\(names)), so the restore was undone; to add this controller, \(join)"
        } else {
            finding =
                "the cluster still runs (\(names)) and may have later changes, so the restore was undone; if gotunnelctl leader "
                + "there shows none, run gotunnelctl restore there; then \(join)"
        }
        return SetupError(.configuration, finding)
    }
}

/// The second half of `gotunnelctl restore`, once the server runs.
extension RestorePlan {
    private static let leaderTimeout: Duration = .seconds(60)
    private static let peerTimeout: Duration = .seconds(15)
    /// Workers redial several times meanwhile.
    private static let workerTimeout: Duration = .seconds(15)
    private static let nameLimit: Int = 20

    /// - Parameter extra: the steps that need a leader.
    package func finishingSteps(for controller: Controller, with extra: [Step]) throws -> [Step] {
        let admin = AdminClient(socket: controller.settings.admin.socket)
        let marker = RestoreMarker(in: self.directory)
        let ending: [Step] =
            try self.advancing(to: .finished, on: controller.existing.machine) + (marker.exists ? [.remove(marker.path)] : [])
        return [
            .wait("\(self.backup.controller) has a leader, or meets other controllers", timeout: Self.leaderTimeout) {
                await Self.obstacle(controller, admin)
            },
            .task("check that no other part of the cluster runs") {
                guard let split = await controller.status?.split, split.suspended else { return .verified }
                throw RestoreConflict(split: split)
            },
            .task("update the list of controllers") { try await self.updateMembers(controller, admin) },
        ] + extra + ending + [
            .task("wait for the workers") {
                let deadline: ContinuousClock.Instant = .now + Self.workerTimeout
                while let warning = await controller.status?.workers.warning {
                    guard .now < deadline else { return .skipped(warning) }
                    try await Task.sleep(for: .milliseconds(500))
                }
                return .verified
            }
        ]
    }

    private static func obstacle(_ controller: Controller, _ admin: AdminClient) async -> String? {
        guard let status = await controller.status else { return "the server does not answer" }
        guard status.leader == nil, status.role != .single else { return nil }
        if let split = status.split, split.suspended { return nil }
        // An empty prefix is filled only on request. The server refuses if etcd holds this or another cluster.
        if status.engine == EngineKind.etcd.rawValue { _ = try? await admin.administer(.bootstrap) }
        return PrintableText.clean(status.waiting ?? "there is no leader", limit: 1_000)
    }

    /// Gives the controllers that still run their votes back, and drops the lost ones, which a later state in etcd still lists.
    private func updateMembers(_ controller: Controller, _ admin: AdminClient) async throws -> Outcome {
        guard let status = await controller.status, status.role != .single else { return .unchanged }
        let running: Set<String> = Set(try await self.backup.survivors(waitingForLeader: false).map(\.name))
            .union(status.peers.filter { $0.state == .alive }.map(\.name) + [status.name])
        let lost: [String] = status.members.filter { !running.contains($0) }
        for name in lost { try await admin.takeVote(of: name) }
        for name in lost { try await admin.stopWaiting(for: name) }
        let former: [String: FormerController] = try controller.stored()?.state.state.records?.formerControllers ?? [:]
        let returning: [String] = former.filter { $0.value.survivor != nil && !status.members.contains($0.key) }.keys.sorted()
        let deadline: ContinuousClock.Instant = .now + Self.peerTimeout
        var absent: [String] = []
        for name in returning {
            // Adding the voter is refused until the server has caught up.
            while (try? await admin.administer(.add(voter: name))) == nil {
                guard .now < deadline else {
                    // What the operator has agreed to tonight must not hold when it turns up with later changes.
                    try await admin.stopWaiting(for: name)
                    absent.append(name)
                    break
                }
                try await Task.sleep(for: .milliseconds(500))
            }
        }
        guard absent.isEmpty else {
            return .skipped(
                "\(absent.joined(separator: ", ")) did not follow; run gotunnelctl leave --force there, and join again")
        }
        return lost.isEmpty && returning.isEmpty ? .unchanged : .done
    }

    /// The workers that the backup's age may affect, and how.
    package func consequencesOfAge(now: Timestamp) -> String {
        guard !self.usesOwnState else { return "This controller's own state was at least as recent as the backup, and was used." }
        let records: Records = self.backup.state.state.records ?? [:]
        let workers: [String] = records.names(of: .worker)
        let invited: [String] = records.invitations.filter { $0.terms.role == .worker && $0.isOpen(at: self.backup.time) }
            .map(\.terms.names.description)
        func note(_ label: String, _ names: [String]) -> String {
            names.isEmpty ? "" : "\n  \(label): \(PrintableText.list(Set(names).sorted(), limit: Self.nameLimit))"
        }
        let age: String = HumanText.duration(max(0, now.seconds(since: self.backup.time)))
        let exception: String = self.backup.state.state.era.engine == .etcd ? ", unless etcd still had them" : ""
        return """
            The backup is from \(self.backup.time), \(age) ago. Later changes are lost\(exception):
            - A worker that has joined or taken a new token since is refused. Run gotunnelctl invite NAME --replace, and join there.
              For one that has joined since, add the --dial, --node-ip or --ephemeral that it had.\
            \(note("Invited at the time", invited))
            - A worker or invitation that was revoked since is valid again. Revoke it again.\(note("Workers in the backup", workers))
            - Repeat any later remove, readdress, change of the settings or cluster rotate-secret.\
            \(note("Dialled workers", workers.filter { records.worker($0)?.place.dial != nil }))
            """
    }
}

/// `gotunnelctl cluster remove` has two meanings, by whether the server has a vote.
extension AdminClient {
    fileprivate func takeVote(of voter: String) async throws { _ = try await self.administer(.remove(voter: voter)) }

    /// The cluster no longer lists this former voter, nor lets it follow the restore.
    fileprivate func stopWaiting(for former: String) async throws { _ = try await self.administer(.remove(voter: former)) }
}
