import AdminClient
import AdminModel
import Settings
import StateFiles
import Support

/// Plans `gotunnelctl leave`: withdraws from the cluster, stops the daemon and removes what `init` or `join` wrote.
package struct LeavePlan: Sendable {
    private let existing: Installation
    private var confirmation: [Step] = []
    private var beforeStop: [Step] = []
    private var afterStop: [Step] = []
    /// What the operator has to do on another machine.
    package private(set) var advice: String?
    /// Whether the cluster ends with this controller.
    package private(set) var isLastController = false
    /// Whether the cluster goes on apart from this controller, and still needs what it has in Kubernetes.
    package private(set) var sparesKubernetes = false

    /// Whether there is anything to leave. Throws for a configuration that was written by hand.
    package static func isNeeded(_ existing: Installation) throws(SetupError) -> Bool {
        if existing.record != nil || existing.pendingJoin != nil { return true }
        guard existing.configuration != nil else { return false }
        throw SetupError(
            .configuration,
            "\(existing.configurationPath) was not written by gotunnelctl, so leave does not remove it; "
                + "to stop the daemon, run systemctl disable --now \(existing.machine.unit(of: existing.role))"
                + (existing.role == .server ? ", and to give up its cluster, move its cluster.state away" : ""))
    }

    /// - Parameters:
    ///   - elsewhere: the addresses from which other processes are linked under this worker's name.
    ///   - revoke: asks a server to revoke a token; nil keeps the tokens valid. It runs once connections have drained.
    package init(
        worker existing: Installation, elsewhere: [String] = [],
        revoke: (@Sendable (_ name: String, _ token: String) async throws -> Outcome)?
    ) {
        self.existing = existing
        guard let revoke else { return }
        var tokens: [(name: String, token: String)] = []
        if let record = existing.record, let secret = existing.secret {
            tokens.append((record.name, secret))
            let doubt =
                elsewhere.first.map {
                    "\(record.name) is linked from \(PrintableText.clean($0)), by another process than this machine's."
                }
                ?? (existing.hasNewHostName ? "\(record.name) joined on a machine with another host name." : nil)
            let remedy = "If this disk is a clone, revoking cuts the original off; gotunnelctl leave --keep-token does not."
            confirmation = doubt.map { [.confirm(question: "Revoke \(record.name) anyway?", details: "\($0) \(remedy)")] } ?? []
        }
        // The servers may have accepted a join whose answer was lost.
        if let pending = PendingJoin(existing.pendingJoin), pending.token != tokens.first?.token,
            let name = pending.name ?? (try? existing.name(requested: nil))
        {
            tokens.append((name, pending.token))
        }
        afterStop = tokens.map { name, token in .task("revoke the token of \(name)") { try await revoke(name, token) } }
    }

    /// - Parameters:
    ///   - status: nil if the server does not run.
    ///   - force: leave even if the vote cannot be given up.
    package init(controller existing: Installation, status: ServerStatus?, force: Bool) throws(SetupError) {
        self.existing = existing
        // A server that never ran has neither a vote nor data.
        guard let name = existing.record?.name, existing.hasClusterState else { return }
        guard status != nil || force else {
            throw SetupError(
                .unavailable, "gotunnel-server is not running, so it cannot give up its vote; start it, or pass --force")
        }
        if status?.removed ?? false { return }
        if let status, let split = status.split, force || status.members == [name] {
            let others: String = split.others.map(\.description).joined(separator: ", ")
            if status.members != [name], status.leader != nil { beforeStop = [giveUpVote(name, force: true)] }
            sparesKubernetes = true
            confirmation = [
                Self.confirm("The cluster goes on with \(others). Changes that only this side knows are lost, revocations too.")
            ]
            advice =
                "To join it, wait until it no longer reports the split, then run there:\n\n  gotunnelctl invite --controller --replace"
            return
        }
        isLastController = status?.members == [name]
        guard !isLastController else {
            confirmation = [Self.confirm("\(name) is the only voter. Leaving deletes the cluster with its enrolled workers.")]
            return
        }
        if force {
            confirmation = [
                Self.confirm("\(name) may keep its vote. If no other controller is left, the enrolled workers are lost.")
            ]
        }
        if let status, status.members.contains(name) { beforeStop = [giveUpVote(name, force: force)] }
        advice = "Run on another controller:\n\n  gotunnelctl remove \(name)"
    }

    /// What a person at a terminal is asked about before a controller leaves; nil if the plan has a question of its own.
    /// - Parameter dependants: the workers that have a link to no other controller.
    package func warning(dependants: [String]) -> String? {
        guard confirmation.isEmpty, existing.hasClusterState, let name = existing.record?.name else { return nil }
        let workers: String =
            dependants.isEmpty
            ? "" : " These workers have no other link at present: \(PrintableText.list(dependants, limit: 10))."
        return "\(name) stops serving, and loses its vote and its state. Its apiserver then reaches no worker.\(workers)"
    }

    /// - Parameter firewall: removes gotunnel's rules. A dialled worker opens its port before its join has written anything else.
    package func steps(with extra: ExtraSteps = ExtraSteps(), firewall: [Step] = []) -> [Step] {
        let machine = existing.machine
        let role = existing.role
        // A join has not said yet what it writes, so other files may be the operator's.
        guard let record = existing.record else {
            let hasOwnSecret = existing.secret != nil && existing.secret == PendingJoin(existing.pendingJoin)?.token
            let hasOwnConfiguration = hasOwnSecret && existing.configuration?.hasPrefix(ConfigurationText.signature) == true
            let hasOwnRules: Bool = hasOwnConfiguration || existing.configuration == nil
            return afterStop + (hasOwnRules ? firewall : []) + (hasOwnConfiguration ? [.save(existing.configurationPath)] : [])
                + (hasOwnSecret ? [.remove(existing.secretPath)] : []) + [.remove(machine.pendingJoin(of: role))]
        }
        var steps = confirmation + extra.first + extra.before + beforeStop
        if machine.usesSystemd {
            steps.append(.disable([machine.unit(of: role)]))
        } else if existing.isRunning {
            steps.append(.stop(role, socket: admin.socket, stateDirectory: machine.stateDirectory(of: role)))
        }
        steps += afterStop + extra.after + firewall
        steps += [.remove(machine.stateDirectory(of: role)), .remove(existing.secretPath)]
        if role == .server, FileChanges.exists(machine.restoreJournal) { steps.append(.remove(machine.restoreJournal)) }
        steps += machine.furtherSecrets(of: record).map(Step.remove)
        steps.append(existing.isEdited ? .save(existing.configurationPath) : .remove(existing.configurationPath))
        if role == .server || record.listen != nil { steps.append(.remove(machine.lowPortDropIn(of: role))) }
        // The next cluster must not inherit what was offered to this one.
        if let path = ManagedDropIn.path(of: existing.configurationPath), existing.dropIns[path] != nil {
            steps.append(.remove(path))
        }
        if existing.pendingJoin != nil { steps.append(.remove(machine.pendingJoin(of: role))) }
        if role == .server, machine.addressesBeforeMove != nil { steps.append(.remove(machine.pendingMove)) }
        if FileChanges.exists(machine.unfinishedRecord(of: role)) { steps.append(.remove(machine.unfinishedRecord(of: role))) }
        // Last, so that an interrupted run can be repeated.
        return steps + [.remove(machine.record(of: role))]
    }

    private static func confirm(_ details: String) -> Step { .confirm(question: "Leave anyway?", details: details) }

    private var admin: AdminClient { AdminClient(socket: existing.machine.adminSocket(of: existing.role)) }

    private func giveUpVote(_ name: String, force: Bool) -> Step {
        .task("remove \(name) from the voters") { [admin] in
            do {
                _ = try await admin.administer(.remove(voter: name))
                return .done
            } catch {
                if force { return .skipped("\(error)") }
                throw SetupError(.temporary, "\(name) cannot give up its vote: \(error); try again, or pass --force")
            }
        }
    }
}

extension Step {
    /// Stops a daemon that systemd does not manage.
    package static func stop(_ role: Role, socket: String, stateDirectory: String) -> Step {
        .task("stop \(role.daemon)") {
            _ = try await AdminClient(socket: socket).stop()
            // The daemon bounds its drain, and holds the lock until it exits.
            while try StateLock.acquire(directory: stateDirectory) == nil { try await Task.sleep(for: .milliseconds(50)) }
            return .done
        }
    }
}
