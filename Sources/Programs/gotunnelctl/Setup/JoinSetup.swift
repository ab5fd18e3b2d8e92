import KubernetesSetup
import Provisioning
import Settings

/// The part of `gotunnelctl join` that changes this machine, once it has a credential.
struct JoinSetup {
    let existing: Installation
    /// Nil for a worker.
    let addresses: ControllerAddresses?
    let pods: PodNetworkOption
    let startCommand: String?
    /// Nil unless `--proxy` was given.
    let proxy: ProxySettings?
    let report: SetupReport

    /// Repeats an earlier join, without asking the servers.
    func `repeat`(_ earlier: SetupRecord, secret: String) async throws {
        var record = earlier
        record.podNetwork = try await pods.choice(for: existing)
        try await run(existing, record, secret: secret, extra: kubernetesSteps(record, kubeconfig: nil))
    }

    func kubernetesSteps(_ record: SetupRecord, kubeconfig: String?) async throws -> ExtraSteps {
        guard record.kubernetes else {
            guard pods.podNetwork == true else { return ExtraSteps() }
            throw SetupError(.usage, "--pod-network needs a cluster that was set up with gotunnelctl init --kubernetes")
        }
        let podSteps = try PodNetworkSteps(existing.role, on: existing.machine).setUp(isOn: record.podNetwork != nil)
        guard addresses != nil else { return WorkerSteps.join(existing.machine, apiserverHost: record.apiserverHost) + podSteps }
        return try await ControllerSteps.join(existing.machine, kubeconfig: kubeconfig) + podSteps
    }

    func run(
        _ existing: Installation, _ record: SetupRecord, secret: String, etcd: EtcdProfile? = nil,
        inheritedProxy: ProxySettings? = nil, extra: ExtraSteps
    ) async throws {
        let plan =
            try addresses.map { try SetupPlan.controller(existing, record: record, addresses: $0, secret: secret, etcd: etcd) }
            ?? SetupPlan.worker(
                existing, record: record, token: secret, proxy: proxy ?? inheritedProxy,
                websocketCA: record.websocketCAFromEnvironment,
                explicit: proxy == nil ? [] : ["client.proxy", "client.proxy_password", "client.proxy_password_file"])
        var paragraphs = [try await report.setUp(plan, with: extra, over: existing, startCommand: startCommand)]
        if case .url(let url, _) = inheritedProxy, existing.configuration == nil {
            paragraphs.append("The proxy \(url) from the environment is now client.proxy in \(existing.configurationPath).")
        }
        if let former = plan.formerName {
            paragraphs.append(
                "\(former) stays enrolled. If no other machine uses that name, run gotunnelctl revoke \(former) on a controller.")
        }
        if let addresses, existing.record == nil { report.warn(about: addresses) }
        if addresses == nil, record.kubernetes, !existing.machine.isKubernetesNode {
            paragraphs.append("To make it a node, run kubeadm join as usual.")
        }
        try report.finish(paragraphs)
    }
}
