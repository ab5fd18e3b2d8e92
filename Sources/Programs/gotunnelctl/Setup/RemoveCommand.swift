import Addresses
import AdminClient
import AdminModel
import ArgumentParser
import Provisioning
import Settings
import Support

/// `gotunnelctl remove`.
struct RemoveCommand: MachineCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Retire a worker or a controller, running or not.",
        discussion: """
            Run it on a controller that stays; it needs a quorum. It says what it will do, asks, and names what is left for you. \
            It is safe to repeat.
            """)

    @Argument(help: "The machine's name; see gotunnelctl nodes.", completion: .workers)
    var name: String

    @Flag(help: "Which to remove if both have that name.")
    var role: RemovalRequest.Role?

    @OptionGroup var connection: Connection
    @OptionGroup var consent: Consent
    @OptionGroup var options: ReportOptions

    func run() async throws {
        let admin: AdminClient = connection.client
        var result: RemovalResult = try await preview(admin)
        let machine: String = "\(result.role.rawValue) \(result.name)"
        if result.changed { Console.remark(Self.list("Removing the \(machine):", result.effects)) }
        var outcome: String = "Dry run: nothing was changed."
        if !options.dryRun {
            if result.changed, !consent.yes { try Console.confirm("Remove \(result.name)?") }
            result = try await admin.remove(RemovalRequest(name: result.name, role: result.role, dryRun: false))
            do {
                try await Self.drop(peers: result.addresses, fromServerAt: admin.socket)
            } catch {
                result.remaining.append("server.cluster.peers here may still list it, which does no harm: \(error)")
            }
            outcome = result.changed ? "The \(machine) is removed." : "The \(machine) was already removed."
        }
        guard !options.json else {
            try Console.write(json: result)
            return
        }
        Console.write(Self.list("\(outcome) Left for you:", result.remaining) + "\n")
    }

    /// An address is answered with its machine's name. It is not accepted, because a repeated command could hit its next owner.
    private func preview(_ admin: AdminClient) async throws -> RemovalResult {
        do {
            return try await admin.remove(RemovalRequest(name: name, role: role, dryRun: true))
        } catch let error as AdminClientError where error.status == 404 {
            guard let address = IPAddress(name),
                let owner = await admin.machines(matching: "node_address=\(address)").first(where: { $0.role != .other })
            else { throw error }
            let ownerName: String = PrintableText.clean(owner.name)
            throw Failure(
                "remove takes a name, and \(address) is the address of \(ownerName); run gotunnelctl remove \(ownerName)",
                exitCode: error.exitCode)
        }
    }

    private static func list(_ heading: String, _ lines: [String]) -> String {
        ([heading] + lines.map { "  - \(PrintableText.clean($0, limit: 1_000))" }).joined(separator: "\n")
    }

    /// The server cannot write its own configuration.
    private static func drop(peers: [String], fromServerAt socket: String) async throws {
        let standard: String = Machine(hostName: "", usesSystemd: false).adminSocket(of: .server)
        guard !peers.isEmpty, socket.hasSuffix(standard) else { return }
        let existing: Installation = try await SetupOptions.inspect(
            .server, root: socket.dropLast(standard.count) + "/", instance: nil)
        guard let rewrite = try ControllerRewrite.dropping(peers: peers, from: existing) else { return }
        var executor = Executor(machine: existing.machine, isDryRun: false, console: nil)
        try await executor.run(rewrite.steps)
    }
}

extension RemovalRequest.Role: EnumerableFlag {}
