import ArgumentParser
import Doctor
import Provisioning
import Settings

/// `gotunnelctl firewall-sync`.
struct FirewallSync: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make ufw or firewalld accept what this machine's daemon needs.",
        discussion: """
            Repeats the firewall step of init and join. Run it after you have enabled a firewall, or changed the link port \
            or the mark.
            """)

    @OptionGroup var options: SetupOptions

    func run() async throws {
        let report = SetupReport(options)
        for role in options.roles {
            let existing = try await options.inspect(role)
            guard existing.configuration != nil else { continue }
            guard let needs = FirewallNeeds(ofConfigured: existing) else {
                throw SetupError(.configuration, "\(existing.configurationPath) is invalid; see gotunnelctl config check")
            }
            let steps = await HostFirewalls.steps(for: needs, of: existing)
            try await report.run(steps, on: existing.machine)
        }
        try report.finish([
            report.summary.steps.isEmpty
                ? "No daemon on this machine needs rules in ufw or firewalld." : "Check the result with gotunnelctl doctor."
        ])
    }
}

extension FirewallNeeds {
    /// Nil if the daemon's configuration is missing or invalid.
    init?(ofConfigured existing: Installation) {
        let path: String = existing.configurationPath
        guard let settings = ConfigurationCheck(path: path, in: ConfigSource.configEnvironment(of: path)).settings else {
            return nil
        }
        let needs: FirewallNeeds? =
            existing.role == .server ? settings.server.map { FirewallNeeds($0) } : settings.client.map { FirewallNeeds($0) }
        self = needs ?? FirewallNeeds()
    }
}
