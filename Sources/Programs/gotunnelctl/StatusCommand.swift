import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser
import Support

/// `gotunnelctl status`.
struct Status: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show this machine's readiness, links and services.",
        usage: """
            gotunnelctl status [--socket <path>] [--json] [--verbose]
                               [--watch] [--interval <duration>]
            """)

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    @Flag(name: .shortAndLong, help: "At a terminal, also show the counters, memory and TLS library, as a pipe does.")
    var verbose = false

    @Flag(help: "Refresh until interrupted.")
    var watch = false

    @Option(help: ArgumentHelp("The time between refreshes with --watch.", valueName: "duration"))
    var interval: String = "2s"

    func validate() throws { _ = try parsedInterval() }

    private func parsedInterval() throws -> Duration {
        try OptionValue.seconds(interval, of: "--interval", atMost: 86_400, example: "2s")
    }

    func run() async throws {
        guard watch else {
            try await show(connection.client)
            return
        }
        while true {
            do {
                try await show(connection.client)
            } catch let error as AdminClientError {
                // Keep watching across a restart.
                Console.write(clear + error.description + "\n")
            }
            try await Task.sleep(for: parsedInterval())
        }
    }

    private var clear: String { watch && Console.isTerminal && !output.json ? "\u{1b}[H\u{1b}[2J" : "" }

    private func show(_ client: AdminClient) async throws {
        if output.json {
            Console.write(try await client.raw("/v1/status"))
        } else if let width = Console.width {
            let status: DaemonStatus = try await client.status()
            Console.write(clear + StatusScreen(width: width, isVerbose: verbose, now: .now()).text(of: status))
        } else {
            Console.write(StatusText.render(try await client.status()))
        }
    }
}

/// `gotunnelctl leader`.
struct Leader: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show the cluster's leader and voters.")

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    private struct Answer: Encodable {
        var role: ServerStatus.Role
        @OrNull var leader: String?
        var term: UInt64
        @OrNull var cluster: String?
        var voters: [String]
    }

    func run() async throws {
        guard case .server(let status) = try await connection.client.status() else {
            throw Failure(AdminError.needsController.message, exitCode: 69)
        }
        if output.json {
            let answer = Answer(
                role: status.role, leader: status.leader, term: status.term, cluster: status.cluster, voters: status.voters)
            Console.write(try AdminJSON.encode(answer) + Array("\n".utf8))
        } else if status.role == .single {
            Console.write("\(PrintableText.clean(status.name)) is a single server: it has no peers and needs no leader\n")
        } else {
            let voters =
                status.voters.isEmpty ? "none yet" : status.voters.map { PrintableText.clean($0) }.joined(separator: ", ")
            let electors = status.engine == "etcd" ? "elected through etcd" : "voters: \(voters)"
            Console.write("\(status.leader.map { PrintableText.clean($0) } ?? "none") (term \(status.term); \(electors))\n")
        }
    }
}
