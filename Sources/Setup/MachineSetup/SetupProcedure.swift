import AdminModel
import Doctor
import Provisioning
import Settings

/// The order of `init`, `join` and `readdress`:
///
/// 1. **Inspect.** See how the daemon is doing, and what the firewall admits for it.
/// 2. **Check.** Try the kernel, and refuse or ask, while nothing has changed, and the invitation is unused.
/// 3. **Enrol.** Exchange the invitation, if there is one. Its answer completes the plan.
/// 4. **Write** the secret, the configuration, the firewall's rules and, last, the record.
/// 5. **Start** the daemon, and wait until it works.
/// 6. **Try** what the machine must be able to do. Only then may other software, such as the kubelet, depend on the daemon.
/// 7. **Go back** if the new files do not work.
///
/// The tunnel may be the only way into the machine, so these hold wherever the procedure ends:
/// - Repeating the command finishes it, even after `kill -9`.
/// - Ctrl-C cannot stop a running daemon's change between its first file and its restart.
/// - A daemon that worked, and keeps its credential, works afterwards: with its new files, or with its earlier ones and their port.
/// - A machine that is a Node already keeps its own way to the cluster until the trial has passed and it has its node address.
/// - An old token ends only once the daemon works with the new one.
package struct SetupProcedure {
    /// The daemon before any change.
    private struct Inspection {
        let daemon: DaemonState
        let hasMissedRestart: Bool
        /// Nil if its configuration is missing or invalid.
        let firewall: FirewallNeeds?
    }

    private static let startTimeout: Duration = .seconds(60)

    private let existing: Installation
    private let target: any SetupTarget
    private let console: any SetupOperator

    package init(_ existing: Installation, target: any SetupTarget, console: any SetupOperator) {
        self.existing = existing
        self.target = target
        self.console = console
    }

    /// Returns the change that was made.
    @discardableResult
    package func reach(_ goal: SetupGoal, trying scope: SetupTrial.Scope = .everything) async throws -> SetupChange {
        let before: Inspection = await self.inspect()
        try await self.check(goal)
        let change: SetupChange = try await self.enrol(for: goal, before)
        let plan: SetupPlan = change.plan
        let extra: ExtraSteps = try await self.review(change)

        let fallback: SetupFallback? = SetupFallback(plan, over: self.existing, daemon: before.daemon)
        let wait: [Step] = plan.leavesDaemonRunning ? [self.waiting(for: plan)] : []
        // Only the whole wait shows whether a worker's new files get a link. A server's have passed once it has started.
        let isWaitTheProof: Bool = fallback != nil && self.existing.role == .client
        var hasStarted: Bool = false
        do {
            let writing: [Step] = try plan.fileSteps(with: extra.before)
            try await self.runAsOne(writing + self.starting(plan, before) + (isWaitTheProof ? wait : []))
            hasStarted = true
            try await self.run((isWaitTheProof ? [] : wait) + self.revokingOldToken(plan))
            guard plan.leavesDaemonRunning else { return change }
            try await self.run(extra.after)
        } catch {
            let isHalfway: Bool = !hasStarted && error as? SetupError != .interrupted
            let failure: any Error = await self.withDaemonsOwnError(error)
            try await self.goBack(by: fallback, from: plan, to: before, after: failure, isHalfway: isHalfway)
            throw self.withWayBack(failure, from: plan)
        }

        do {
            try await self.run(self.target.trial(of: plan.record, scope) + extra.last)
        } catch {
            try await self.run(change.rescue)
            throw (error as? SetupTrial.Failure).map { self.notReady(change, because: $0) } ?? error
        }
        return change
    }

    /// Loads the modules that such a machine needs, and throws if its kernel will not do. `restore` begins with this too.
    package func checkKernel(for record: SetupRecord) async throws {
        let kernel = KernelReview(record, over: self.existing)
        self.console.warnBeforehand(try kernel.warnings(given: await self.target.tryKernel(for: kernel.featuresToTry)))
    }

    // MARK: Inspect, check, enrol

    private func inspect() async -> Inspection {
        await Inspection(
            daemon: self.target.daemonState(), hasMissedRestart: self.target.hasMissedRestart(),
            firewall: self.target.configuredNeeds()
        )
    }

    private func check(_ goal: SetupGoal) async throws {
        let record: SetupRecord = goal.expectedRecord
        try await self.checkKernel(for: record)
        if self.existing.role == .client, self.existing.record?.nodeNetwork != nil, record.nodeNetwork == nil {
            try await self.console.confirmEndOfNodeNetwork(of: self.existing)
        }
        if case .invited(let admission) = goal { try await self.run(admission.checks) }
    }

    private func enrol(for goal: SetupGoal, _ before: Inspection) async throws -> SetupChange {
        switch goal {
        case .planned(let change): return change
        case .invited(let admission):
            guard let port = admission.dialledPort else { return try await admission.ask() }
            // The controllers have to get in before anything is set up, and a running daemon keeps its port meanwhile.
            let present: FirewallNeeds = before.firewall ?? FirewallNeeds()
            var needs: FirewallNeeds = present
            needs.earlierPort = present.port
            needs.port = port
            do {
                try await self.run(self.firewallSteps(for: needs))
                return try await admission.ask()
            } catch {
                do { try await self.run(self.target.firewall(for: present).steps) } catch {
                    self.console.warnOfFailure(
                        "the port that was opened in the firewall for this join may still be open: \(error)")
                }
                throw error
            }
        }
    }

    /// Warns and asks about the complete plan, and tells the workers of a move. Returns the steps that go with the plan.
    private func review(_ change: SetupChange) async throws -> ExtraSteps {
        self.console.warnBeforehand(change.extra.warnings)
        let firewall: [Step] = await self.firewallSteps(for: change.plan.firewallNeeds)
        let extra: ExtraSteps = try await change.extra + self.steps(for: change.plan.move) + ExtraSteps(before: firewall)
        try await self.run(extra.first)
        return extra
    }

    private func steps(for move: ControllerMove?) async throws -> ExtraSteps {
        guard let move else { return ExtraSteps() }
        let outlook: AnnounceResult? = await self.target.outlook(of: move)
        if let warning = move.warning(outlook) { try self.console.warnAndAsk(warning) }
        guard let outlook else { return ExtraSteps() }
        return ExtraSteps(
            first: [move.announcement(to: outlook, confirm: self.console.askDuringStep)],
            before: [move.remembering(on: self.existing.machine)],
            after: outlook.linked.isEmpty ? [] : [move.awaitReturn(of: outlook)])
    }

    private func firewallSteps(for needs: FirewallNeeds) async -> [Step] {
        let firewall: FirewallChange = await self.target.firewall(for: needs)
        self.console.warnBeforehand(firewall.warnings)
        return firewall.steps
    }

    // MARK: Write, start

    private func run(_ steps: [Step]) async throws { try await self.target.run(steps, reportingTo: self.console) }

    /// Halfway, a running daemon may have a closed port, or files that nothing has tried.
    private func runAsOne(_ steps: [Step]) async throws {
        try await self.run(self.existing.machine.usesSystemd && self.existing.isRunning ? [.uninterrupted(steps)] : steps)
    }

    private var unit: String { self.existing.machine.unit(of: self.existing.role) }

    private func starting(_ plan: SetupPlan, _ before: Inspection) -> [Step] {
        if self.existing.machine.usesSystemd {
            return [.enable([self.unit]), .start(self.unit, isOutdated: plan.replacesToken || before.hasMissedRestart)]
        }
        guard plan.replacesToken, self.existing.isRunning else { return [] }
        return [.task("restart \(self.unit) in place") { [target] in try await target.restartInPlace() }]
    }

    private func waiting(for plan: SetupPlan) -> Step {
        let ofServer: String = plan.record.etcd == nil ? "is a voter and has a leader" : "has a leader"
        let goal: String = self.existing.role == .client ? "is connected" : ofServer
        return .wait("\(plan.record.name) \(goal)", timeout: Self.startTimeout) { [target] in await target.daemonState().obstacle
        }
    }

    /// The pending join stays until the old token has ended, so that a repeated command continues here.
    private func revokingOldToken(_ plan: SetupPlan) -> [Step] {
        guard plan.replacesToken else { return [] }
        return [
            .task("revoke the old token") { [target] in try await target.revokeOldToken(of: plan.record.name, by: plan.secret) },
            .remove(self.existing.machine.pendingJoin(of: .client)),
        ]
    }

    // MARK: Go back

    /// Returns if the new files stay. Otherwise it throws, and says that they were put back.
    /// - Parameter isHalfway: the daemon has not been seen to work with them. If it answers, that may still be its old process.
    private func goBack(
        by fallback: SetupFallback?, from plan: SetupPlan, to before: Inspection, after error: any Error, isHalfway: Bool
    ) async throws {
        guard let fallback else { return }
        let hold: AnyObject = self.target.holdInterruptions()
        defer { withExtendedLifetime(hold) {} }
        if !isHalfway, await self.target.daemonState().provesFiles(of: self.existing.role) { return }
        let steps: [Step] = try fallback.steps(from: .inspect(self.existing.role, on: self.existing.machine))
        guard !steps.isEmpty else { return }
        // The plan may have closed the earlier port.
        let firewall: [Step] = if let needs = before.firewall { await self.target.firewall(for: needs).steps } else { [] }
        try await self.run(firewall + steps)
        if self.existing.role == .client, self.existing.record?.nodeNetwork != nil, plan.record.nodeNetwork == nil {
            self.console.warnOfFailure(
                "the kubelet has already lost its node address; gotunnelctl join --node-network gives it back")
        }
        throw SetupError(
            (error as? SetupError)?.kind ?? .unavailable,
            "the earlier configuration was put back, because the new one \(fallback.failure): \(error)")
    }

    /// All that a wait sees of a daemon that has ended is that nothing answers.
    private func withDaemonsOwnError(_ error: any Error) async -> any Error {
        guard let timeout = (error as? SetupError)?.timeout, case .silent = await self.target.daemonState(),
            let own = await self.target.lastFailure()
        else { return error }
        return SetupError(.temporary, "\(timeout): \(self.unit) has ended (\(own)); mend that, then repeat this command")
    }

    private func withWayBack(_ error: any Error, from plan: SetupPlan) -> any Error {
        guard let failure = error as? SetupError, failure.kind == .temporary, failure != .cancelled else { return error }
        return plan.move.map { SetupError(.temporary, "\(failure); or go back with \($0.wayBack)") } ?? failure
    }

    /// `leave` is the way back only from a first setup. For any other machine it ends what has worked before.
    private func notReady(_ change: SetupChange, because failure: SetupTrial.Failure) -> any Error {
        self.console.showRemainingWarnings()
        let plan: SetupPlan = change.plan
        let leave: String = "gotunnelctl leave" + (self.existing.machine.instance.map { " --instance \($0)" } ?? "")
        let wayBack: String? = plan.move?.wayBack ?? (self.existing.record == nil ? leave : nil)
        return SetupError(
            .unavailable,
            "the \(self.existing.role.machine) \(plan.record.name) runs, but is not ready: \(failure.reason). Then repeat this command"
                + (wayBack.map { ", or go back with \($0)" } ?? ". Only to give this machine up for good, run \(leave)"))
    }
}
