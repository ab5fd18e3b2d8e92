import ArgumentParser
import KubernetesSetup
import Provisioning

/// `gotunnelctl clean-up`, which the packages and the installer run before they remove a daemon.
struct CleanUp: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Remove what a stopped daemon has left in the kernel.", shouldDisplay: false)

    @Flag var side: Leave.Side
    @OptionGroup var options: SetupOptions

    func run() async throws {
        let first: Installation = try await options.inspect(side == .controller ? .server : .client)
        let instances: [Machine] = side == .worker ? first.machine.clients.filter { $0.instance != nil } : []
        for existing in try [first] + instances.map({ try Installation.inspect(.client, on: $0) }) where !existing.isRunning {
            let steps: [Step] =
                NodeNetworkSteps(existing).kernelCleanup(keepsAddress: true)
                + PodNetworkSteps(existing.role, on: existing.machine).kernelCleanup
            try await SetupReport(options).run(steps, on: existing.machine)
        }
    }
}
