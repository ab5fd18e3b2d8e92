import AdminClient
import Doctor
import MachineSetup
import Provisioning
import Settings

/// Shows `SetupProcedure` to the operator.
extension SetupReport: SetupOperator {
    func target(for existing: Installation) -> LocalMachine {
        LocalMachine(existing, environment: existing.daemonEnvironment, isDryRun: options.report.dryRun, deadline: deadline) {
            worker in
            (try worker.enrolmentClient(), worker.knownAddresses)
        }
    }

    /// Warns of the rules that no step can change.
    func firewallSteps(for needs: FirewallNeeds, of existing: Installation) async -> [Step] {
        let firewall: FirewallChange = await target(for: existing).firewall(for: needs)
        warnBeforehand(firewall.warnings)
        return firewall.steps
    }

    /// Returns the plan that has run, and the paragraph that says how the daemon is doing, or how to start it.
    func reach(
        _ goal: SetupGoal, over existing: Installation, startCommand: String?, trying scope: SetupTrial.Scope = .everything
    ) async throws -> (plan: SetupPlan, state: String) {
        defer { eraseAnnouncement() }
        let procedure = SetupProcedure(existing, target: target(for: existing), console: self)
        let plan: SetupPlan = try await procedure.reach(goal, trying: scope).plan
        summary.role = existing.role.machine
        summary.name = plan.record.name
        summary.configuration = existing.configurationPath
        summary.running = plan.leavesDaemonRunning && !options.report.dryRun
        summary.startCommand = startCommand
        let subject = "The \(existing.role.machine) \(plan.record.name)"
        guard let startCommand, !plan.leavesDaemonRunning else {
            return (plan, "\(subject) is ready. Its configuration is \(existing.configurationPath).")
        }
        let stop: String = existing.isRunning ? "  \(existing.command("stop"))\n" : ""
        let verb: String = existing.isRunning ? "restart" : "start"
        return (plan, "\(subject) is set up. systemd does not manage it, so \(verb) it yourself:\n\n\(stop)  \(startCommand)")
    }

    func warnOfFailure(_ warning: String) {
        eraseAnnouncement()
        Console.warn(warning)
    }

    func warnAndAsk(_ warning: String) throws {
        warnBeforehand([warning])
        guard options.consent.canAsk else { return }
        if options.report.json { Console.warn(warning) }
        if !options.report.dryRun { try Console.confirm("Continue?") }
    }

    var askDuringStep: @Sendable (String) throws -> Void { { [consent = options.consent] in try consent.confirm(despite: $0) } }

    func confirmEndOfNodeNetwork(of worker: Installation) async throws {
        guard !options.report.dryRun else { return }
        try await options.consent.confirmLockout(
            AdminClient(socket: worker.machine.adminSocket(of: .client)), cutting: .nodeNetwork)
    }
}

extension Installation {
    /// The environment in which its daemon reads its configuration.
    var daemonEnvironment: ConfigEnvironment { ConfigSource.configEnvironment(of: configurationPath) }
}
