import AdminModel
import Doctor
import Enrolment
import Glibc
import Identity
import KubernetesSetup
import Netlink
import Provisioning
import Settings

/// Runs the plan of `init`, `join` or `readdress`, between the guards that keep a machine from being cut off.
extension SetupReport {
    /// Warns of the rules that no step can change.
    func firewallSteps(for needs: FirewallNeeds, of existing: Installation) async -> [Step] {
        let steps: [Step] = await HostFirewalls.steps(for: needs, of: existing)
        guard steps.isEmpty, geteuid() == 0 else { return steps }
        let blocks = await PlainFirewall.blocks(of: needs, uplink: HostNetworks.defaultInterface)
        warnBeforehand(blocks.map { "The firewall's \($0.message); \($0.remedy)." })
        return []
    }

    /// - Parameter ifNotReady: runs if the daemon works but a later step fails, before the command ends.
    /// - Returns: the paragraph that says how the daemon is doing, or how to start it.
    func setUp(
        _ plan: SetupPlan, with extra: ExtraSteps, over existing: Installation, startCommand: String?,
        trying scope: SetupTrial.Scope = .everything, ifNotReady: () async -> Void = {}
    ) async throws -> String {
        warnBeforehand(extra.warnings)
        if plan.record.kubernetes { warnBeforehand(RouterAdvertisements.warnings) }
        let firewall: [Step] = await firewallSteps(for: plan.firewallNeeds, of: existing)
        let move: ExtraSteps = try await steps(for: plan.move)
        try await apply(plan, with: extra + move + ExtraSteps(before: firewall), over: existing)
        let subject = "\(existing.role.machine) \(plan.record.name)"
        if plan.leavesDaemonRunning {
            do {
                try await run(Self.trial(of: plan, over: existing).steps(scope) + extra.last, on: existing.machine)
            } catch {
                await ifNotReady()
                guard let failure = error as? SetupTrial.Failure else { throw error }
                showRemainingWarnings()
                throw SetupError(
                    .unavailable,
                    "the \(subject) runs, but is not ready: \(failure.reason). Then repeat this command"
                        + Self.wayBack(from: plan, to: existing))
            }
        }
        summary.role = existing.role.machine
        summary.name = plan.record.name
        summary.configuration = existing.configurationPath
        summary.running = plan.leavesDaemonRunning && !options.report.dryRun
        summary.startCommand = startCommand
        guard let startCommand, !plan.leavesDaemonRunning else {
            return "The \(subject) is ready. Its configuration is \(existing.configurationPath)."
        }
        let stop = existing.isRunning ? "  \(existing.command("stop"))\n" : ""
        let verb = existing.isRunning ? "restart" : "start"
        return "The \(subject) is set up. systemd does not manage it, so \(verb) it yourself:\n\n\(stop)  \(startCommand)"
    }

    /// `leave` is the way back only from a first setup. For any other machine it ends what has worked before.
    private static func wayBack(from plan: SetupPlan, to existing: Installation) -> String {
        if let move = plan.move { return ", or go back with \(move.wayBack)" }
        let leave: String = "gotunnelctl leave" + (existing.machine.instance.map { " --instance \($0)" } ?? "")
        return existing.record == nil ? ", or go back with \(leave)" : ". Only to give this machine up for good, run \(leave)"
    }

    private func apply(_ plan: SetupPlan, with extra: ExtraSteps, over existing: Installation) async throws {
        var plan: SetupPlan = plan
        await plan.checkForMissedRestart()
        let fallback: SetupFallback? = await SetupFallback(plan, over: existing)
        let earlierNeeds: FirewallNeeds? = fallback == nil ? nil : FirewallNeeds(ofConfigured: existing)
        do {
            try await run(plan.steps(with: extra, hasFallback: fallback != nil), on: existing.machine)
        } catch let error as SetupError {
            // Ctrl-C must not stop the fallback halfway.
            let interruption = Interruption()
            defer { withExtendedLifetime(interruption) {} }
            if let wayBack = plan.move?.wayBack, error.kind == .temporary, !"\(error)".contains(wayBack), error != .cancelled {
                throw SetupError(error.kind, "\(error); or go back with \(wayBack)")
            }
            guard let fallback, case let steps = try await fallback.steps(), !steps.isEmpty else { throw error }
            // The plan may have closed the earlier port.
            let firewall: [Step] = if let earlierNeeds { await HostFirewalls.steps(for: earlierNeeds, of: existing) } else { [] }
            try await run(firewall + steps, on: existing.machine)
            if existing.role == .client, existing.record?.nodeNetwork != nil, plan.record.nodeNetwork == nil {
                Console.warn("the kubelet has already lost its node address; gotunnelctl join --node-network gives it back")
            }
            throw SetupError(
                error.kind, "the earlier configuration was put back, because the new one \(fallback.failure): \(error)")
        }
    }

    /// Names the workers that a controller's move would lose, and asks a person at a terminal.
    private func steps(for move: ControllerMove?) async throws -> ExtraSteps {
        guard let move else { return ExtraSteps() }
        let outlook: AnnounceResult? = await move.outlook()
        if let warning = move.warning(outlook) {
            warnBeforehand([warning])
            if options.report.json, options.consent.canAsk { Console.warn(warning) }
            if options.consent.canAsk, !options.report.dryRun { try Console.confirm("Continue?") }
        }
        guard let outlook else { return ExtraSteps() }
        return ExtraSteps(
            first: [move.announcement(to: outlook, confirm: { [consent = options.consent] in try consent.confirm(despite: $0) })],
            after: outlook.linked.isEmpty ? [] : [move.awaitReturn(of: outlook)])
    }

    private static func trial(of plan: SetupPlan, over existing: Installation) -> SetupTrial {
        SetupTrial(existing, record: plan.record) { [machine = existing.machine, name = plan.record.name] tag in
            let worker: Installation = try .inspect(.client, on: machine)
            return try await worker.enrolmentClient().callBack(
                name: name, credential: Token(worker.secret ?? ""), addresses: worker.knownAddresses, tag: tag)
        }
    }
}
