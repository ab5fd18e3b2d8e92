import ArgumentParser
import Simulation
import Support

/// `gotunnel-chaos`.
@main
struct GotunnelChaos: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gotunnel-chaos",
        abstract: "Injects faults into real servers and clients, and checks the effect on their traffic.",
        version: "gotunnel-chaos \(Version.current)",
        subcommands: [
            ListCommand.self, RunCommand.self, ContinuityCommand.self, ClusterCommand.self, UpgradeCommand.self,
            SimulateCommand.self, ApiserverCommand.self, LoadCommand.self, FleetCommand.self, TrafficCommand.self,
            BackendCommand.self,
        ])
}
