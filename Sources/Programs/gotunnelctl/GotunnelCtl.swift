import ArgumentParser
import Settings
import Support
import TLSProviders

/// `gotunnelctl`: inspects and controls a running daemon, creates tokens and certificates, checks configurations.
struct GotunnelCtl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gotunnelctl",
        abstract: "Manage gotunnel-server and gotunnel-client.",
        discussion: """
            Commands that talk to a running process use its admin socket: --socket PATH, else the server's default, \
            else the client's.

            Exit codes: 0 success, 1 doctor found a fault, 64 usage error, 69 not running or not supported, 70 internal error, \
            74 output error, 75 try again later, 77 permission denied, 78 invalid configuration.
            """,
        version: "gotunnelctl \(Version.current)\n\(TLSProviderName.versions)",
        subcommands: [CleanUp.self, ReceiveConnection.self],
        groupedSubcommands: [
            CommandGroup(
                name: "Setup",
                subcommands: [
                    Init.self, Invite.self, Join.self, Readdress.self, RemoveCommand.self, Revoke.self, Leave.self,
                    KubernetesSync.self,
                    FirewallSync.self, BackupCommand.self, Restore.self, EnrolmentCommands.self,
                ]),
            CommandGroup(
                name: "Everyday",
                subcommands: [Expose.self, SSH.self, Connect.self, Forward.self, ServiceCommands.self, Ping.self]),
            CommandGroup(
                name: "Inspection",
                subcommands: [
                    Status.self, DashboardCommand.self, DoctorCommand.self, Peers.self, Workers.self, Clients.self,
                    Exposures.self, Streams.self, Routes.self, Events.self, OpenTest.self, Leader.self, VersionCommand.self,
                ]),
            CommandGroup(
                name: "Control",
                subcommands: [
                    Drain.self, Undrain.self, Reload.self, Upgrade.self, Stop.self, Evict.self, Move.self, Release.self,
                    ClusterCommands.self, SettingsCommands.self,
                ]),
            CommandGroup(name: "Manual setup", subcommands: [TokenCommand.self, PKI.self, Config.self]),
        ])
}
