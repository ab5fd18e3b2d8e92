import ArgumentParser
import Doctor
import KubernetesSetup
import Provisioning
import Settings

/// `gotunnelctl kubernetes-sync`.
struct KubernetesSync: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Repair a controller's Kubernetes setup, and pick up a new token or CA.",
        discussion: """
            Repeats the Kubernetes part of init and join, and changes only what is missing: the ServiceAccount, the \
            kubeconfig, the CNI's setting for the node network, and with an egress selector that file, the apiserver's \
            manifest, kubeadm-config and CoreDNS's placement. Shows changes to the cluster and asks first.
            """)

    @OptionGroup var options: SetupOptions

    func run() async throws {
        let existing = try await options.inspect(.server)
        // A configuration that was written by hand has no record.
        guard existing.record?.kubernetes == true || existing.configuration?.contains("secret_kubeconfig") == true else {
            throw SetupError(
                .configuration, "this is not a controller with Kubernetes; run gotunnelctl init --kubernetes or join first")
        }
        let mode = existing.record.flatMap { $0.kubernetes ? $0.mode : nil } ?? Self.handWrittenMode(of: existing)
        let extra = try await ControllerSteps.setUp(existing, mode: mode)
        let report = SetupReport(options)
        try await report.run(extra.first + extra.before + [.start("gotunnel-server")] + extra.after, on: existing.machine)
        report.warn(extra.warnings)
        try report.finish(["The apiserver of this controller uses the tunnel."])
    }

    private static func handWrittenMode(of existing: Installation) -> KubernetesMode {
        let path = existing.configurationPath
        let settings = ConfigurationCheck(path: path, in: ConfigSource.configEnvironment(of: path)).settings?.server
        guard settings?.kubernetes?.nodeNetwork.isEnabled == true else { return KubernetesMode() }
        return KubernetesMode(nodeNetwork: .init(), hasEgress: settings?.egress != nil)
    }
}
