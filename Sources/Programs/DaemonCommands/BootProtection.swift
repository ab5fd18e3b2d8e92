import ArgumentParser
import Foundation
import Netlink
import NodeNetwork
import Settings

/// Runs `NodeProtection` for a daemon: early at boot, and after it has failed to start. A mistake in the configuration must not
/// open the machine, so the stored state alone is enough.
struct BootProtection {
    let role: Role
    /// The value of `--config`.
    let configuration: String?

    static let help: ArgumentHelp = "Close the node network's ways from the stored state, and exit."

    /// For `--protect`.
    func run() throws {
        // A restart of the unit has to wait: the next run would take a table without its routes for complete.
        signal(SIGTERM, SIG_IGN)
        do { try self.install() } catch {
            FileHandle.standardError.write(Data("cannot protect the node network: \(error)\n".utf8))
            throw ExitCode(69)
        }
    }

    /// The daemon has said why it failed, and may lack the privilege for this too.
    func runAfterFailure() { try? self.install() }

    private func install() throws(KernelError) {
        let environment = ConfigEnvironment.current(environment: ProcessInfo.processInfo.environment)
        // The daemon reports a file that is missing or invalid.
        let path: String = (try? ConfigLocator.locate(argument: self.configuration, in: environment)) ?? self.configuration ?? ""
        if self.role == .server, let settings = try? SettingsLoader.loadServer(path: path, in: environment).settings {
            guard settings.hasNodeNetwork, let kubernetes = settings.kubernetes else { return }
            try NodeProtection.install(
                role: .server, stateDirectory: settings.stateDirectory, kubernetes.nodeNetwork, intercept: kubernetes.intercept)
        } else if self.role == .client, let settings = try? SettingsLoader.loadClient(path: path, in: environment).settings {
            guard settings.hasNodeNetwork, let node = settings.kubernetes else { return }
            try NodeProtection.install(
                role: .client, stateDirectory: settings.stateDirectory, node.nodeNetwork, intercept: node.intercept,
                podCIDRs: node.podCIDRs)
        } else {
            let directory: String = self.usualStateDirectory(beside: path) ?? environment.stateDirectory(for: self.role)
            try NodeProtection.install(role: self.role, stateDirectory: directory)
        }
    }

    /// Where `init` and `join` put it, also below a `--root`.
    private func usualStateDirectory(beside path: String) -> String? {
        let usual: String = "/etc/gotunnel/\(self.role.rawValue).yaml"
        return path.hasSuffix(usual) ? path.dropLast(usual.count) + "/var/lib/gotunnel/\(self.role.rawValue)" : nil
    }
}
