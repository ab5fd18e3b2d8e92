import AdminClient
import AdminModel
import ArgumentParser
import Doctor
import FoundationEssentials
import Glibc
import Provisioning
import Settings

/// `gotunnelctl doctor`.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Find what keeps the tunnel from working, and say how to fix it.",
        discussion: """
            Checks every server and client that is configured on this machine, whether it runs or not, and its path to \
            the servers. It changes nothing and disturbs no connection. Run it as root, so that it can read the secrets.

            Where a connection fails, it traces a packet through the kernel, and names the rule that stops it. On a controller \
            it also traces on the other machines, and with a name it prints that machine's own diagnosis.

            Exits 1 if there is a fault. Warnings and skipped checks do not count.
            """)

    @Argument(help: ArgumentHelp("On a controller: the machine to ask instead, by its name or address.", valueName: "name"))
    var machine: String?

    @Option(
        help: ArgumentHelp(
            "The configuration; by default $GOTUNNEL_CONFIG, ./config.yaml, /etc/gotunnel/config.yaml, "
                + "or else the files of the systemd units.", valueName: "file"),
        completion: .file(extensions: ["yaml", "yml"]))
    var config: String?

    @Option(help: ArgumentHelp("How long to wait for each lookup, connection and answer.", valueName: "duration"))
    var timeout: String = "5s"

    @Flag(help: "On a controller, ask every machine for its own diagnosis, and try every Node instead of at most 20.")
    var nodes = false

    /// A daemon runs it to answer a server.
    @Flag(help: .hidden)
    var forServer = false

    @Flag(name: .shortAndLong, help: "At a terminal, also show each check that has passed, as a pipe does.")
    var verbose = false

    @Flag(help: "Print JSON.")
    var json = false

    @Option(help: ArgumentHelp("Also write what a bug report needs, without secrets.", valueName: "file"), completion: .file())
    var bundle: String?

    func validate() throws {
        _ = try parsedTimeout()
        if machine != nil, nodes { throw ValidationError("give a machine's name or --nodes, not both") }
    }

    private func parsedTimeout() throws -> Duration {
        try OptionValue.seconds(timeout, of: "--timeout", atMost: 600, example: "5s")
    }

    /// A terminal gets one line that is overwritten, and a log about ten.
    private var scope: NodeScope {
        var scope = NodeScope(isComplete: nodes) { [nodes] done, total in
            guard nodes else { return }
            let line = "checked \(done) of \(total) Nodes"
            if isatty(STDERR_FILENO) == 1 { return Console.remark((done > 1 ? "\u{1b}[A" : "") + line) }
            if done == total || done.isMultiple(of: max(10, total / 10)) { Console.remark(line) }
        }
        scope.isForServer = forServer
        return scope
    }

    private func report(on files: [ConfigurationCheck]) async throws -> DoctorReport {
        guard let machine else {
            let report: DoctorReport = await Examination.report(on: files, timeout: try parsedTimeout(), nodes: scope)
            return forServer ? report.withoutSecrets(of: files) : report
        }
        guard let file = files.first(where: { $0.settings?.server != nil }), let server = file.settings?.server else {
            throw SetupError(
                .usage, "only a controller can ask another machine, and only as root; run gotunnelctl doctor without a name")
        }
        return try await RemoteDiagnosis.report(
            on: machine, through: AdminClient(socket: server.admin.socket), under: file, timeout: try parsedTimeout())
    }

    func run() async throws {
        // Finding the configuration may change the working directory.
        let start: String = FileManager.default.currentDirectoryPath
        let report: DoctorReport
        do {
            let files = try await ConfigSource.locateOrAskDaemon(config).map {
                ConfigurationCheck(path: $0, in: ConfigSource.configEnvironment(of: $0))
            }
            report = try await self.report(on: files)
        } catch let error as SettingsError {
            report = Examination.report(on: error)
        }
        if json {
            try Console.write(json: report)
        } else if let width = Console.width, !verbose {
            Console.write(report.briefText(width: width))
        } else {
            Console.write(report.text)
        }
        if let bundle {
            let hasMoved: Bool = FileManager.default.currentDirectoryPath != start
            try await writeBundle(
                to: hasMoved && !bundle.hasPrefix("/") ? "\(start)/\(bundle)" : bundle, with: report, timeout: try parsedTimeout()
            )
        }
        if report.faults > 0 { throw ExitCode(1) }
    }
}
