import AdminClient
import ArgumentParser
import Foundation
import Settings

/// The options of every command that talks to a running process.
struct Connection: ParsableArguments {
    @Option(
        help: ArgumentHelp("The admin socket; by default the server's, else the client's.", valueName: "path"),
        completion: .file())
    var socket: String?

    var client: AdminClient { client(preferring: .server) }

    /// For a command that is meant for one of the daemons, on a machine that may run both.
    func client(preferring role: Role) -> AdminClient { AdminClient(socket: socket ?? Self.defaultSocket(preferring: role)) }

    /// Rewrites `--socket X status` as `status --socket X`: the parser accepts an option only after its subcommand.
    static func movingLeadingOptions(_ arguments: [String]) -> [String] {
        var rest = arguments[...]
        while let word = rest.first, word == "--socket" || word == "--json" || word.hasPrefix("--socket=") {
            rest = rest.dropFirst(word == "--socket" ? 2 : 1)
        }
        let end = rest.firstIndex(of: "--") ?? rest.endIndex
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
        return AdminClient.firstAnswering(of: candidates) ?? configEnvironment.adminSocket(for: role)
    }
}

/// The options of every command that shows something.
struct Output: ParsableArguments {
    @Flag(help: "Print JSON, as the admin API returns it.")
    var json = false
}
