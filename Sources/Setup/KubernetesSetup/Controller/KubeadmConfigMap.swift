import FoundationEssentials
import Provisioning

/// Edits `kubeadm-config`, which all controllers share.
struct KubeadmConfigMap: Sendable {
    let machine: Machine
    let kubectl: Kubectl

    private static let name = "configmap/kubeadm-config"
    private static let key = "ClusterConfiguration"
    /// The kubelet retries a mirror pod about once a minute.
    private static let mirrorPodTimeout = Duration.seconds(150)

    func read() async throws -> ClusterConfiguration { try await self.readVersioned().configuration }

    /// The write fails if another writer came first, so no edit is lost.
    func update(_ change: (ClusterConfiguration) throws -> ClusterConfiguration) async throws -> Outcome {
        let (old, version) = try await self.readVersioned()
        let new = try change(old)
        guard new.text != old.text else { return .unchanged }
        try self.machine.writeWorkFile("ClusterConfiguration.yaml", old.text)
        let patch = ["metadata": ["resourceVersion": version], "data": [Self.key: new.text]]
        do {
            try await self.kubectl.patch(Self.name, with: String(decoding: try JSONEncoder().encode(patch), as: UTF8.self))
        } catch {
            // Two controllers that are set up at the same time make the same edit.
            guard try await self.read().text == new.text else { throw error }
        }
        return .done
    }

    /// The control plane Nodes whose apiserver does not use gotunnel yet. kubeadm would give such an apiserver the flag without
    /// the file, and it would not start.
    ///
    /// First waits for the mirror pod of the apiserver at `endpoint`, so that the last controller to finish sees all others.
    func controllersWithoutEgress(after endpoint: String?) async throws -> [String] {
        let deadline = ContinuousClock.now + Self.mirrorPodTimeout
        let nodes = try await self.kubectl.controlPlaneNodes().compactMap(\.metadata.name)
        guard nodes.count > 1 else { return [] }
        while true {
            let pods = try await self.list("pods", label: "component=kube-apiserver").filter {
                ($0.spec?.volumes ?? []).contains { $0.hostPath?["path"] == EgressSelector.socketDirectory }
            }
            let showsOwn = pods.contains { $0.metadata.annotations?[ApiserverManifest.endpointAnnotation] == endpoint }
            if showsOwn || ContinuousClock.now > deadline {
                return nodes.filter { node in !pods.contains { $0.spec?.nodeName == node } }
            }
            try await Task.sleep(for: .seconds(2))
        }
    }

    private func list(_ resource: String, label: String) async throws -> [KubernetesObject] {
        try await self.kubectl.get(KubernetesObject.List.self, resource, "--selector=\(label)")?.items ?? []
    }

    private func readVersioned() async throws -> (configuration: ClusterConfiguration, version: String) {
        let object = try await self.kubectl.get(KubernetesObject.self, Self.name)
        return (try ClusterConfiguration(object?.data?[Self.key] ?? ""), object?.metadata.resourceVersion ?? "")
    }
}
