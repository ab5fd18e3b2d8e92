import AdminClient
import ArgumentParser
import Foundation
import Provisioning
import Settings
import Support

/// The options of every command that talks to a running process.
struct Connection: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The admin socket; by default the server's, else the client's. --instance NAME means that of gotunnel-client@NAME.",
            valueName: "path"),
        completion: .file())
    var socket: String?

    @Option(help: .hidden)
    var instance: InstanceName?

    func validate() throws {
        guard socket == nil || instance == nil else { throw ValidationError("Pass either --socket or --instance.") }
    }

    var client: AdminClient { client(preferring: .server) }

    /// For a command that is meant for one of the daemons, on a machine that may run both.
    func client(preferring role: Role) -> AdminClient {
        let ofInstance: String? = instance.map {
            Machine(hostName: "", usesSystemd: false, instance: $0.text).adminSocket(of: .client)
        }
        if let named = socket ?? ofInstance { return AdminClient(socket: named) }
        var client = AdminClient(socket: Self.defaultSocket(preferring: role))
        client.isSetUp = Self.isSetUp
        return client
    }

    private static var isSetUp: Bool {
        // A directory that this user may not read can hold a configuration.
        guard let names = try? SystemFiles().names(in: PackageLayout.directory) else { return true }
        return names.contains { $0.hasSuffix(".yaml") }
    }

    /// Rewrites `--socket X status` as `status --socket X`: the parser accepts an option only after its subcommand.
    static func movingLeadingOptions(_ arguments: [String]) -> [String] {
        var rest = arguments[...]
        let valued: [String] = ["--socket", "--instance"]
        while let word = rest.first, word == "--json" || valued.contains(String(word.prefix { $0 != "=" })) {
            rest = rest.dropFirst(valued.contains(word) ? 2 : 1)
        }
        // What follows the worker's name belongs to ssh.
        let end = rest.first == "ssh" ? rest.startIndex + 1 : rest.firstIndex(of: "--") ?? rest.endIndex
        return Array(rest[..<end]) + Array(arguments[..<rest.startIndex]) + Array(rest[end...])
    }

    /// The socket of this user's server or client; else of those that run as root, which members of their group may use.
    static func defaultSocket(preferring role: Role) -> String {
        let configEnvironment = ConfigEnvironment.current(environment: ProcessInfo.processInfo.environment)
        let roles = [role] + Role.allCases.filter { $0 != role }
        var system = configEnvironment
        system.environment = [:]
        system.userID = 0
        let candidates = [configEnvironment, system].flatMap { place in roles.map { place.adminSocket(for: $0) } }
        let configured: [String] = Self.configuredSockets(of: roles)
        if let live = (candidates + configured).first(where: { UnixSocket.probe($0) == .live }) { return live }
        // The error then names a daemon that this machine has.
        return AdminClient.firstAnswering(of: configured + candidates) ?? configEnvironment.adminSocket(for: role)
    }

    /// An instance counts only if it is the machine's sole client, so that no command acts on another cluster by accident.
    private static func configuredSockets(of roles: [Role]) -> [String] {
        let machine = Machine(hostName: "", usesSystemd: false)
        let clients: [Machine] = machine.clients
        let chosen: Machine = clients.count == 1 ? clients[0] : machine
        return roles.filter { FileManager.default.fileExists(atPath: chosen.configuration(of: $0)) }.map(chosen.adminSocket)
    }
}

/// The options of every command that shows something.
struct Output: ParsableArguments {
    @Flag(help: "Print JSON.")
    var json = false
}

/// The NAME of `gotunnel-client@NAME`.
struct InstanceName: ExpressibleByArgument {
    let text: String

    init?(argument: String) {
        guard argument.wholeMatch(of: /[A-Za-z0-9][A-Za-z0-9_\-]{0,31}/) != nil else { return nil }
        self.text = argument
    }
}
