import Daemon
import Glibc
import Identity
import Settings

/// The original gotunnel's example files have a `server` and a `client` section, of which a machine usually runs one.
enum UnusedSection {
    static func finding(_ role: Role) -> Finding {
        Finding(.daemon, .skipped, "the file's section \(role.rawValue) was not examined, because this machine does not run it")
    }

    /// The role whose daemon is not meant to run with this file; nil if both are, or if it has only one section.
    static func role(in configuration: ConfigurationCheck, timeout: Duration) async -> Role? {
        guard let server = configuration.settings?.server, let client = configuration.settings?.client else { return nil }
        let path: String = configuration.path
        let hasRun: [Role: Bool] = [Role.server: server.stateDirectory, .client: client.stateDirectory].mapValues {
            access("\($0)/\(InstallationID.fileName)", F_OK) == 0
        }
        let candidate: Role? =
            if let unit = SystemdUnit(reading: path) {
                unit.name.hasPrefix("gotunnel-server") ? .client : .server
            } else {
                hasRun[.server] == hasRun[.client] ? nil : hasRun[.server] == true ? .client : .server
            }
        guard let candidate else { return nil }
        // The operator's own unit may run it all the same.
        let socket: String = candidate == .server ? server.admin.socket : client.admin.socket
        let daemon: DaemonFacts = await MachineProbe.daemon(candidate, config: path, socket: socket, timeout: timeout)
        if let running = daemon.server?.config ?? daemon.client?.config { return running == path ? nil : candidate }
        // In a directory that both share, the file may be the other daemon's.
        return hasRun[candidate] == true && server.stateDirectory != client.stateDirectory ? nil : candidate
    }
}
