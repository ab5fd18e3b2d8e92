import AdminClient
import AdminModel
import ArgumentParser
import Settings
import Support

/// `gotunnelctl version`.
struct VersionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Show the installed and the running version.")

    private struct Versions: Encodable {
        let version: String = Version.current
        /// Between releases it also names the commit.
        let package: String? = Version.build
        var server: String?
        var client: String?
    }

    /// A part of a status.
    private struct Running: Decodable {
        let kind: String
        let version: String
    }

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func run() async throws {
        var versions = Versions()
        for socket in Set(Role.allCases.map { connection.client(preferring: $0).socket }) {
            // Only the daemons that run are listed. One that is too old for the other commands is listed too.
            let admin = AdminClient(socket: socket, timeout: .seconds(3))
            guard let daemon: Running = try? await AdminClient.decode(admin.raw("/v1/status")) else { continue }
            if daemon.kind == "client" { versions.client = daemon.version } else { versions.server = daemon.version }
        }
        guard !output.json else {
            try Console.write(json: versions)
            return
        }
        let lines: KeyValuePairs<String, String?> = [
            "gotunnelctl": versions.version, "package": versions.package, "running server": versions.server,
            "running client": versions.client,
        ]
        for case (let label, let version?) in lines { Console.write("\(label) \(PrintableText.clean(version))\n") }
    }
}
