import Addresses
import ArgumentParser
import KubernetesSetup
import MachineSetup
import Provisioning
import Recovery
import Settings
import Support

/// `gotunnelctl restore`.
struct Restore: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Bring a lost cluster back from a backup.",
        discussion: """
            Run it on one machine only: a new one, or a controller that has lost its majority. Any controller's backup will do. \
            The workers return by themselves; the other controllers join again. It refuses while the cluster has a leader, and \
            is safe to repeat after an interruption.
            """)

    @Argument(help: "A file from gotunnelctl backup, or - for standard input.", completion: .file())
    var file: String?

    @Flag(help: "Take back the last restore on this machine. Kubernetes is not touched.")
    var undo: Bool = false

    @Option(help: "The controller that a new machine becomes, with its addresses; by default the one that was backed up.")
    var name: String?

    @OptionGroup(title: "For a new machine at another address") var addresses: AddressOptions
    @OptionGroup var options: SetupOptions

    func validate() throws {
        guard file != nil || undo else { throw ValidationError("Missing expected argument '<file>'") }
        guard !undo || (file == nil && name == nil && addresses.isEmpty) else {
            throw ValidationError("--undo takes no file, name or address.")
        }
    }

    func run() async throws {
        let report = SetupReport(options)
        guard let file else {
            try await Self.runUndo(report)
            return
        }
        do {
            try await restore(SecretFile(file), report)
        } catch let conflict as RestoreConflict {
            let existing: Installation = try await options.inspect(.server)
            let plan = try UndoPlan(existing, controller: Controller(existing))
            guard !plan.hasLed else { throw SetupError(.configuration, "\(conflict.split.message); \(conflict.split.remedy)") }
            try await Self.carryOut(plan, on: existing, report)
            throw conflict.refusal(wayBack: plan.wayBack)
        }
    }

    private func restore(_ source: SecretFile, _ report: SetupReport) async throws {
        guard source.path == "-" || !BackupDirectory.exists(source.path) else {
            throw SetupError(.usage, "\(source) is a directory; name one of its files, whose names end with their time")
        }
        let before: Installation = try await options.inspect(.server)
        let backup = try ClusterBackup(parsing: source.read(limit: ClusterBackup.sizeLimit), name: "\(source)")
        let startCommand: String? = try before.startCommand()
        let plan = try await RestorePlan(backup, on: target(before), over: before, controller: Controller(before))
        if let record = try plan.record(over: before) {
            try await SetupProcedure(before, target: report.target(for: before), console: report).checkKernel(for: record)
        }
        if let introduction = plan.introduction {
            report.show(introduction)
            report.warnBeforehand(plan.warnings)
            if plan.needsConsent || options.consent.canAsk, !options.report.dryRun { try report.confirm("Restore?") }
        }
        try await report.run(plan.steps, on: before.machine)
        report.summary.role = before.role.machine
        report.summary.name = plan.backup.controller
        report.summary.configuration = before.configurationPath
        report.summary.startCommand = startCommand
        let age: String = plan.consequencesOfAge(now: .now())
        let existing: Installation = try await options.inspect(.server)
        guard !options.report.dryRun, let controller = try Controller(existing) else {
            Console.remark(age)
            try report.finish([])
            return
        }
        let isRunning: Bool = startCommand == nil || UnixSocket.probe(controller.settings.admin.socket) == .live
        var extra = ExtraSteps()
        if let record = existing.record { extra = try await KubernetesSteps.setUp(record, over: existing, by: .restore) }
        let unit: String = existing.machine.unit(of: .server)
        var steps: [Step] = extra.first + extra.before
        steps += await report.firewallSteps(for: FirewallNeeds(controller.settings), of: existing)
        // systemd has not read the restored drop-ins yet.
        steps += [.enable([unit]), .start(unit, isOutdated: plan.introduction != nil)]
        if isRunning { steps += try plan.finishingSteps(for: controller, with: extra.after) }
        try await report.run(steps, on: existing.machine)
        report.summary.running = isRunning
        report.summary.advice = age
        if let options = existing.record?.controller { report.warn(about: try ControllerAddresses(options)) }
        try report.finish(Self.paragraphs(existing, name: plan.backup.controller, startCommand: isRunning ? nil : startCommand))
    }

    private func target(_ existing: Installation) throws -> RestoreTarget {
        var target = RestoreTarget(
            existing.machine, environment: ConfigSource.configEnvironment(of: existing.configurationPath),
            localAddresses: Set(IPAddress.ofThisMachine))
        target.name = try name.map { try existing.name(requested: $0, mayChange: true) }
        target.addresses = addresses.isEmpty ? nil : try addresses.given
        return target
    }

    private static func paragraphs(_ existing: Installation, name: String, startCommand: String?) -> [String] {
        if let startCommand {
            return [
                "The controller \(name) is restored. systemd does not manage it, so start it, then repeat this command:\n\n  \(startCommand)"
            ]
        }
        var paragraphs: [String] = [
            "The cluster is back on \(name). To add each lost controller:\n\n  \(existing.command("invite --controller"))"
        ]
        if existing.record?.kubernetes ?? false {
            paragraphs.append("If Kubernetes is set up anew on this machine, run gotunnelctl kubernetes-sync afterwards.")
        }
        if existing.machine.usesSystemd {
            paragraphs.append("For regular backups, run systemctl enable --now gotunnel-server-backup.timer.")
        }
        return paragraphs
    }

    // MARK: Undoing

    static func runUndo(_ report: SetupReport) async throws {
        let existing: Installation = try await report.options.inspect(.server)
        // The wrong backup may have brought a configuration that does not load.
        let plan = try UndoPlan(existing, controller: try? Controller(existing))
        try await carryOut(plan, on: existing, report)
        report.summary.role = existing.role.machine
        report.summary.name = plan.name
        report.summary.advice = plan.wayBack.map {
            "If the cluster runs on another controller, wait until that reports no split, then run there:\n\n  \($0)"
        }
        try report.finish(["The restore is undone."])
    }

    private static func carryOut(_ plan: UndoPlan, on existing: Installation, _ report: SetupReport) async throws {
        let networks: ExtraSteps = try NodeNetworkSteps(existing).leave() + PodNetworkSteps(.server, on: existing.machine).leave()
        let firewall: [Step] = await HostFirewalls.steps(for: FirewallNeeds(), of: existing)
        try await report.run(await plan.steps(cleanup: networks.before + networks.after + firewall), on: existing.machine)
        if plan.leavesController, !report.options.report.dryRun, let command = try existing.startCommand() {
            report.summary.startCommand = command
            report.show("systemd does not manage \(plan.name), so start it again: \(command)")
        }
    }
}
