import KubernetesSetup

/// The part of the check `kubernetes` that needs an administrator's kubeconfig. Pure.
enum PulseDiagnosis {
    /// - Parameter ready: the Nodes that are Ready. What is wrong with another explains its pods.
    static func findings(_ pulse: ClusterPulse, ready: Set<String>) -> [Finding] {
        let leaders: [Finding] = pulse.leaderless.map {
            Finding(
                .kubernetes, .fault, about: $0, "has no leader: nobody renews its lease",
                remedy: "the control plane is next: look at that program on each controller")
        }
        let agents: [Finding] = pulse.unreadyAgents.filter { ready.contains($0.node) }.map {
            Finding(
                .kubernetes, .warning, about: $0.node,
                "its pod \($0.name) is not ready\($0.reason.isEmpty ? "" : ": \($0.reason)")",
                remedy: "see kubectl describe and kubectl logs for it")
        }
        let stuck: [String: [ClusterPulse.Pod]] = Dictionary(grouping: pulse.withoutSandbox, by: \.node)
        let sandboxes: [Finding] = stuck.filter { ready.contains($0.key) }.sorted { $0.key < $1.key }.map { node, pods in
            let layer: String = pods[0].reason.contains("network for sandbox") ? "the CNI" : "the container runtime"
            return Finding(
                .kubernetes, .fault, about: node, "its pod \(pods[0].name) cannot start: \(pods[0].reason.suffix(300))",
                remedy: "the tunnel works, so look at \(layer) there")
        }
        let webhook: Finding? = pulse.webhookFailure.map {
            Finding(
                .kubernetes, .fault, about: "admission", "no pod can be created: \($0)",
                remedy: "look at that webhook's pods and at their Nodes; if its software is gone, delete its configuration")
        }
        return leaders + [webhook].compactMap(\.self) + sandboxes.limited() + agents.limited()
    }
}
