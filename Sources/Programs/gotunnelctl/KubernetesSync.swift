import ArgumentParser
import KubernetesSetup
import Provisioning

/// `gotunnelctl kubernetes-sync`.
struct KubernetesSync: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Repair a controller's Kubernetes setup, and pick up a new token or CA.",
        discussion: """
            Repeats the Kubernetes part of init and join, and changes only what is missing: the ServiceAccount, the \
            kubeconfig, the egress selector, the apiserver's manifest, kubeadm-config and CoreDNS's placement. Shows changes \
            to the last three and asks first.
            """)

    @OptionGroup var options: SetupOptions

    func run() async throws {
        let existing = try await options.inspect(.server)
        // A configuration that was written by hand has no record.
        guard existing.record?.kubernetes == true || existing.configuration?.contains("secret_kubeconfig") == true else {
            throw SetupError(
                .configuration, "this is not a controller with Kubernetes; run gotunnelctl init --kubernetes or join first")
        }
        let extra = try await ControllerSteps.setUp(existing.machine)
        let report = SetupReport(options)
        try await report.run(extra.first + extra.before + [.start("gotunnel-server")] + extra.after, on: existing.machine)
        try report.finish(["The apiserver of this controller uses the tunnel."])
    }
}
