import Addresses
import Provisioning
import Support

/// The CNI's pod on this Node of kubeadm's, which reads the InternalIP only when it starts. A kubelet may delete its Node's pods.
/// An agent of k3s or RKE2 needs none of this, because it restarts as a whole.
struct CNIPod: Sendable {
    private struct Pod: Decodable {
        struct List: Decodable { let items: [Pod] }
        struct Metadata: Decodable { let namespace, name, uid: String }
        struct Container: Decodable { let name: String }
        struct Status: Decodable { let phase: String? }

        struct Spec: Decodable {
            let hostNetwork: Bool?
            let containers: [Container]
        }

        let metadata: Metadata
        let spec: Spec
        let status: Status?
    }

    static let summary = "restart the CNI's pod"

    private static let containers: Set<String> = ["kube-flannel", "calico-node", "cilium-agent", "kube-router"]
    private static let timeout: Duration = .seconds(45)

    private let kubectl: Kubectl
    private let node: String

    /// Nil unless such a Node's kubelet runs.
    init?(on machine: Machine, node: String) {
        guard machine.hasFile(Machine.kubeletKubeconfig), KubeletAddress(machine: machine).running != nil else { return nil }
        self.kubectl = Kubectl(asKubeletOf: machine)
        self.node = node
    }

    /// Waits for such an InternalIP, and then until a new pod runs.
    func restart(onceInternalIP isNew: (IPAddress) -> Bool) async -> Outcome {
        let remedy =
            "if the Node stays in the cluster, delete that pod: kubectl get pods -A --field-selector spec.nodeName=\(self.node)"
        do {
            let old: [Pod] = try await self.pods()
            guard !old.isEmpty else { return .needless("the Node has none that is known") }
            let hasAddress: Bool = try await self.waitUntil {
                try await self.kubectl.get(KubernetesObject.self, "node", self.node)?.internalIPv4.map(isNew) ?? false
            }
            guard hasAddress else { return .skipped("the Node still has its old InternalIP; \(remedy)") }
            for pod in old.map(\.metadata) {
                try await self.kubectl.run(
                    "delete", "pod", "--namespace=\(pod.namespace)", pod.name, "--wait=false", "--ignore-not-found")
            }
            let isBack: Bool = try await self.waitUntil {
                try await self.pods().contains { pod in
                    pod.status?.phase == "Running" && !old.contains { $0.metadata.uid == pod.metadata.uid }
                }
            }
            return isBack
                ? .done : .warned("The CNI's pod on \(self.node) has not come back yet; see kubectl get pods -A -o wide.")
        } catch {
            return .skipped("kubectl is missing, or reaches no apiserver with the kubelet's credentials; \(remedy)")
        }
    }

    private func pods() async throws -> [Pod] {
        let list: Pod.List? = try await self.kubectl.get(
            Pod.List.self, "pods", "--all-namespaces", "--field-selector=spec.nodeName=\(self.node)")
        return (list?.items ?? []).filter { pod in
            pod.spec.hostNetwork ?? false && pod.spec.containers.contains { Self.containers.contains($0.name) }
        }
    }

    private func waitUntil(_ condition: () async throws -> Bool) async rethrows -> Bool {
        let deadline: ContinuousClock.Instant = .now + Self.timeout
        while try await !condition() {
            guard .now < deadline, await Task.pause(for: .milliseconds(500)) else { return false }
        }
        return true
    }
}
