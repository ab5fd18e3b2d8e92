import Daemon
import ServerFiles
import Settings
import StateFiles
import Support
import TunnelClient

/// The result of the daemons' own startup checks of a configuration file, so that it cannot accept what they refuse.
package struct ConfigurationCheck: Sendable {
    let path: String
    let environment: ConfigEnvironment
    /// Nil if the file cannot be decoded.
    package private(set) var settings: CheckedSettings?
    /// Lines about what is accepted but worth knowing.
    package private(set) var notices: [String] = []
    /// Lines with place, problem and remedy; empty if the configuration is valid.
    package private(set) var problems: [String] = []

    /// - Parameter readsFiles: also check the files and listen addresses that it names.
    package init(path: String, in environment: ConfigEnvironment, readsFiles: Bool = true) {
        self.path = path
        self.environment = environment
        do {
            let settings = try SettingsLoader.check(path: path, in: environment, readsFiles: readsFiles)
            self.settings = settings
            self.notices = settings.notices.map(\.rendered)
            if readsFiles { try self.checkMachine(settings) }
        } catch let error as SettingsError {
            // The service may well read what this user cannot, and a secret must not be given away to pass a check.
            let hint = FileError.permissionDenied.hint
            self.problems = error.lines.map {
                environment.userID == 0 ? $0 : $0.replacing(hint, with: "run this command as root")
            }
            // A missing secret does not prevent the checks that need none.
            self.settings = try? SettingsLoader.check(path: path, in: environment, readsFiles: false)
        } catch {
            self.problems = ["\(PrintableText.clean(path)): \(PrintableText.clean("\(error)", limit: 1_000))"]
        }
    }

    private mutating func checkMachine(_ settings: CheckedSettings) throws {
        let environment = self.environment
        if let server = settings.server {
            try ListenCheck.checkAddresses(server.listeners)
            try self.checkFiles(.server, state: server.stateDirectory) { try StartupCheck.files(server, environment) }
        }
        if let client = settings.client {
            try ListenCheck.checkAddresses(client.listeners)
            try self.checkFiles(.client, state: client.stateDirectory) { try GotunnelClient.checkFiles(client, environment) }
        }
    }

    private mutating func checkFiles(_ role: Role, state: String, files: () throws -> Void) throws {
        do {
            try files()
            // The default directory is created by systemd, or depends on where the daemon is started.
            let isInMemory = role == .client && StateFile.isReadOnly(state)
            if !isInMemory, state != self.environment.stateDirectory(for: role) { try StateFile.tryWriting(into: state) }
        } catch let problem as StateProblem where problem.kind == .system && self.environment.userID != 0 {
            // The service may run as another user, whose state this user cannot read.
            let file = PrintableText.clean(self.path)
            let reason = PrintableText.clean(problem.description)
            self.notices.append("\(file): \(role.rawValue).state_dir: not checked as this user: \(reason)")
        }
    }
}
