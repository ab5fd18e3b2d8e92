import ArgumentParser
import ClusterRecords
import KubernetesSetup
import Provisioning
import Recovery
import Settings
import Support

/// `gotunnelctl backup`.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up the cluster and this controller into one file.",
        discussion: """
            Run it on any controller; it needs neither a quorum nor a running server. The file has every secret of the cluster, \
            and gets mode 0600. Keep it on another machine.

              gotunnelctl backup /mnt/backups/gotunnel
              ssh c1 sudo gotunnelctl backup - > gotunnel.backup
            """)

    @Argument(help: "The file to write, or - for standard output.", completion: .file())
    var file: String

    @Flag(help: "Replace the backup of another cluster.")
    var force: Bool = false

    @Option(help: ArgumentHelp("The --root that this controller was set up with.", valueName: "dir"), completion: .directory)
    var root: String?

    func run() async throws {
        let existing: Installation = try await SetupOptions.inspect(.server, root: root, instance: nil)
        guard let controller = try Controller(existing) else {
            throw SetupError(.configuration, "there is no \(existing.configurationPath); run this on a controller")
        }
        let ((backup, doubt), target) = (try await controller.backUp(), SecretFile(file))
        if !force,
            let old = target.present(limit: ClusterBackup.sizeLimit).flatMap({ try? ClusterBackup(parsing: $0, name: file) }),
            old.state.cluster != backup.state.cluster
        {
            throw SetupError(
                .unavailable, "\(target) was kept: it is the backup of another cluster; name another file, or pass --force")
        }
        let workers: Int = backup.state.state.records?.names(of: .worker).count ?? 0
        try target.write(try backup.bytes) {
            "the cluster with \(workers == 1 ? "1 worker" : "\(workers) workers"), and the controller \(backup.controller), are backed up to \($0)"
        }
        if let doubt { Console.warn(doubt) }
    }
}

/// `gotunnelctl restore`.
struct Restore: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Bring a lost cluster back from a backup.",
        discussion: """
            Run it on a new machine at the address of the controller that was backed up, or on a controller that has lost its \
            majority. The workers return by themselves; the other controllers join again. It refuses while the cluster has a \
            leader, and is safe to repeat after an interruption.
            """)

    @Argument(help: "A file from gotunnelctl backup, or - for standard input.", completion: .file())
    var file: String

    @OptionGroup var options: SetupOptions

    func run() async throws {
        let source = SecretFile(file)
        let before: Installation = try await options.inspect(.server)
        let backup = try ClusterBackup(parsing: source.read(limit: ClusterBackup.sizeLimit), name: "\(source)")
        let startCommand: String? = try before.startCommand()
        let plan = try await RestorePlan(backup, over: before, controller: Controller(before))
        let report = SetupReport(options)
        try await report.run(plan.steps, on: before.machine)
        (report.summary.role, report.summary.name) = (before.role.machine, plan.backup.controller)
        (report.summary.configuration, report.summary.startCommand) = (before.configurationPath, startCommand)
        let age: String = plan.consequencesOfAge(now: .now())
        let existing: Installation = try await options.inspect(.server)
        guard !options.report.dryRun, let controller = try Controller(existing) else {
            Console.remark(age)
            return try report.finish([])
        }
        let isRunning: Bool = startCommand == nil || UnixSocket.probe(controller.settings.admin.socket) == .live
        let extra: ExtraSteps = try ControllerSteps.restore(existing)
        let unit: String = existing.machine.unit(of: .server)
        let firewall: [Step] = await report.firewallSteps(for: FirewallNeeds(controller.settings), of: existing)
        try await report.run(
            extra.first + extra.before + firewall + [.enable([unit]), .start(unit)]
                + (isRunning ? plan.finishingSteps(for: controller, with: extra.after) : []), on: existing.machine)
        (report.summary.running, report.summary.advice) = (isRunning, age)
        if let options = existing.record?.controller { report.warn(about: try ControllerAddresses(options)) }
        try report.finish(Self.paragraphs(existing, name: plan.backup.controller, startCommand: isRunning ? nil : startCommand))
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
        if existing.record?.kubernetes == true {
            paragraphs.append("If Kubernetes is set up anew on this machine, run gotunnelctl kubernetes-sync afterwards.")
        }
        return paragraphs
    }
}

extension Controller {
    fileprivate init?(_ existing: Installation) throws {
        try self.init(existing, in: ConfigSource.configEnvironment(of: existing.configurationPath))
    }
}
