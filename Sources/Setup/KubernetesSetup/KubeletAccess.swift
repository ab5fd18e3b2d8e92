import Provisioning

/// Reaches a kubelet as `kubectl logs` does: through this controller's apiserver, with its proxy and its egress selector.
package struct KubeletAccess: Sendable {
    private let kubectl: Kubectl

    /// Nil unless an administrator's kubeconfig is at hand, and the apiserver accepts it.
    package init?(_ existing: Installation) async {
        guard let kubectl = (try? ClusterAccess(ofController: existing))?.kubectl,
            (try? await kubectl.run("auth", "can-i", "get", "nodes", "--subresource=proxy", "--request-timeout=5s"))?.hasPrefix(
                "yes") ?? false
        else { return nil }
        self.kubectl = kubectl
    }

    /// Nil if the kubelet answers.
    package func failure(toReach node: String) async -> String? {
        await self.kubectl.failure(toGet: "/api/v1/nodes/\(node)/proxy/healthz")
    }

    /// Nil unless the kubelet cannot list its containers. It stays healthy for minutes beside a runtime that hangs.
    package func runtimeFailure(of node: String) async -> String? {
        let failure: String? = await self.kubectl.failure(toGet: "/api/v1/nodes/\(node)/proxy/runningpods/")
        // A kubelet may also have its debugging handlers turned off.
        return failure.flatMap { text in ["Timeout", "deadline", "rpc error"].contains(where: text.contains) ? text : nil }
    }
}
