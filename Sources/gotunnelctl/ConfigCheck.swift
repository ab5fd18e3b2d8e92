import ArgumentParser
import Daemon
import Foundation
import Identity
import Settings
import Support
import TunnelClient
import TunnelServer

/// `gotunnelctl config check`. It runs the daemons' own checks, so that it cannot accept what they refuse.
struct ConfigCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Validate a configuration and report its problems.",
        discussion: "Exits 78 if it is invalid.")

    @Argument(
        help: ArgumentHelp(
            "The configuration; by default $GOTUNNEL_CONFIG, ./config.yaml, /etc/gotunnel/config.yaml, "
                + "or else the files of the systemd units.", valueName: "file"),
        completion: .file(extensions: ["yaml", "yml"]))
    var file: String?

    @Flag(help: "Do not check the files and addresses that it names, as for another machine's file.")
    var withoutFiles = false

    func run() throws {
        let results = try ConfigSource.locate(file).map(check)
        if results.contains(false) { throw ExitCode(78) }
    }

    private func check(_ file: String) -> Bool {
        let (configEnvironment, shown) = (ConfigSource.configEnvironment(of: file), PrintableText.clean(file))
        do {
            let checked = try SettingsLoader.check(path: file, in: configEnvironment, readsFiles: !withoutFiles)
            for notice in checked.notices { Console.remark(notice.rendered) }
            if let server = checked.server, !withoutFiles {
                try ListenCheck.checkAddresses(server.listeners)
                try checkFilesAndState(.server, state: server.stateDirectory, configEnvironment, shown) {
                    try StartupCheck.files(server, configEnvironment)
                }
            }
            if let client = checked.client, !withoutFiles {
                try ListenCheck.checkAddresses(client.listeners)
                try checkFilesAndState(.client, state: client.stateDirectory, configEnvironment, shown) {
                    try GotunnelClient.checkFiles(client, configEnvironment)
                }
            }
            let parts = [checked.server == nil ? nil : "server", checked.client == nil ? nil : "client"].compactMap(\.self)
            Console.write("\(shown): valid (\(parts.joined(separator: " and ")))\n")
            return true
        } catch {
            Console.remark(error is SettingsError ? "\(error)" : "\(shown): \(PrintableText.clean("\(error)", limit: 1_000))")
            return false
        }
    }

    private func checkFilesAndState(
        _ role: Role, state: String, _ configEnvironment: ConfigEnvironment, _ shown: String, files: () throws -> Void
    ) throws {
        do {
            try files()
            // The default directory is created by systemd, or depends on where the daemon is started.
            if state != configEnvironment.stateDirectory(for: role) { try StateFile.tryWriting(into: state) }
        } catch let problem as IdentityProblem where problem.kind == .system && configEnvironment.userID != 0 {
            // The service may run as another user, whose state this user cannot read.
            Console.remark(
                "\(shown): \(role.rawValue).state_dir: not checked as this user: \(PrintableText.clean(problem.description))")
        }
    }
}
