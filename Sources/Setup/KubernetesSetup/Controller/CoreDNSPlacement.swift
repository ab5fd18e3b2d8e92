import Provisioning

/// Keeps CoreDNS on the controllers. On a tunnelled worker it would be an endpoint that no other node can reach.
struct CoreDNSPlacement: Sendable {
    let kubectl: Kubectl

    static let controlPlaneLabel = "node-role.kubernetes.io/control-plane"
    private static let name = "deployment/coredns"
    /// Tells gotunnel's node selector, which `leave` removes, from the operator's.
    private static let annotation = "gotunnel/node-selector"

    /// False also without the Deployment, and if the operator has chosen its nodes.
    func needsPinning() async throws -> Bool {
        guard let deployment = try await self.kubectl.get(KubernetesObject.self, Self.name) else { return false }
        return (deployment.spec?.template?.spec.nodeSelector ?? [:]).keys.allSatisfy { $0 == "kubernetes.io/os" }
    }

    func isPinned() async throws -> Bool {
        try await self.kubectl.get(KubernetesObject.self, Self.name)?.metadata.annotations?[Self.annotation] != nil
    }

    func setPinned(_ isPinned: Bool) async throws -> Outcome {
        let value = isPinned ? "\"\"" : "null"
        try await self.kubectl.patch(
            Self.name,
            with: """
                {"metadata": {"annotations": {"\(Self.annotation)": \(value)}}, \
                "spec": {"template": {"spec": {"nodeSelector": {"\(Self.controlPlaneLabel)": \(value)}}}}}
                """)
        return .done
    }
}
