import ArgumentParser
import ClusterRecords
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

              gotunnelctl backup /mnt/backups/gotunnel --keep 14
              systemctl enable --now gotunnel-server-backup.timer
            """)

    @Argument(help: "A file, a directory for dated files, or - for standard output.", completion: .file())
    var file: String

    @Option(help: ArgumentHelp("Write a dated file into that directory, and keep this controller's newest N.", valueName: "N"))
    var keep: Int?

    @Flag(help: "Replace the backup of another cluster.")
    var force: Bool = false

    @Option(help: ArgumentHelp("The --root that this controller was set up with.", valueName: "dir"), completion: .directory)
    var root: String?

    /// Returns the usual command if a file is all that the arguments lack.
    static func failure(ofMissingFileIn arguments: [String]) -> Failure? {
        guard (try? GotunnelCtl.parseAsRoot(arguments + ["FILE"])) is BackupCommand else { return nil }
        return Failure("name a file or a directory, as in gotunnelctl backup /var/backups/gotunnel --keep 14", exitCode: 64)
    }

    func validate() throws {
        guard let keep else { return }
        guard keep >= 1 else { throw ValidationError("--keep must be at least 1.") }
        guard file != "-", !file.isEmpty else { throw ValidationError("--keep needs a directory.") }
    }

    func run() async throws {
        let existing: Installation = try await SetupOptions.inspect(.server, root: root, instance: nil)
        guard let controller = try Controller(existing) else {
            throw SetupError(.configuration, "there is no \(existing.configurationPath); run this on a controller")
        }
        let (backup, doubts) = try await controller.backUp()
        let isDirectory: Bool = keep != nil || file.hasSuffix("/") || (file != "-" && BackupDirectory.exists(file))
        if isDirectory {
            let directory = BackupDirectory(file, for: backup)
            try directory.create()
            try write(backup, to: SecretFile(directory.file))
            for path in try directory.prune(keeping: keep ?? .max) { Console.write("deleted \(path)\n") }
        } else {
            try write(backup, to: SecretFile(file))
        }
        if !backup.omissionList.isEmpty { Console.remark("left out: \(backup.omissionList)") }
        for doubt in doubts { Console.warn(doubt) }
    }

    private func write(_ backup: ClusterBackup, to target: SecretFile) throws {
        // A file that is no backup is replaced, as by any program that is given its name.
        let old: ClusterBackup? = target.present(limit: ClusterBackup.sizeLimit).flatMap {
            try? ClusterBackup(parsing: $0, name: file)
        }
        if !force, let old, old.state.cluster != backup.state.cluster {
            throw SetupError(
                .unavailable, "\(target) was kept: it is the backup of another cluster; name another file, or pass --force")
        }
        let count: Int = backup.state.state.records?.names(of: .worker).count ?? 0
        let workers: String = count == 1 ? "1 worker" : "\(count) workers"
        try target.write(try backup.bytes) {
            "the cluster with \(workers), and the controller \(backup.controller), are backed up to \($0)"
        }
    }
}

extension Controller {
    init?(_ existing: Installation) throws {
        try self.init(existing, in: ConfigSource.configEnvironment(of: existing.configurationPath))
    }
}
