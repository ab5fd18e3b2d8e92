import ArgumentParser
import MachineSetup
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
            guard let needs = FirewallNeeds(ofConfigured: existing, in: existing.daemonEnvironment) else {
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
