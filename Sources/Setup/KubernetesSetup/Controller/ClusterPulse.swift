import Provisioning
import Support

/// What only an administrator can see of a cluster's health: pods that every Node needs, pods that cannot start, and the leaders.
package struct ClusterPulse: Sendable {
    package struct Pod: Sendable, Equatable {
        /// `namespace/name`.
        package var name: String
        package var node: String
        /// Kubernetes' own words.
        package var reason: String
    }

    /// The pods of DaemonSets and of the control plane on the host's network, such as kube-proxy's and the CNI's.
    package var unreadyAgents: [Pod] = []
    package var withoutSandbox: [Pod] = []
    /// The names of the leases that nobody renews.
    package var leaderless: [String] = []
    /// Why no pod can be created, if the apiserver fails to call an admission webhook.
    package var webhookFailure: String?

    /// In milliseconds. A restart or a failover takes less.
    private static let patience: Int64 = 45_000
    private static let leases: [String] = ["kube-scheduler", "kube-controller-manager"]

    /// Nil without an administrator's kubeconfig.
    package static func read(_ existing: Installation) async throws -> ClusterPulse? {
        guard let kubectl = try ClusterAccess(ofController: existing)?.kubectl else { return nil }
        let ready = ".status.conditions[?(@.type==\"Ready\")]"
        async let agents: [[String]] = kubectl.rows(
            of: "pods", where: "spec.hostNetwork=true",
            Self.podFields + [
                ".metadata.ownerReferences[0].kind", "\(ready).status", "\(ready).lastTransitionTime",
                ".status.containerStatuses[*].state.waiting.reason",
            ])
        async let pending: [[String]] = kubectl.rows(
            of: "pods", where: "status.phase=Pending",
            Self.podFields + [".status.conditions[?(@.type==\"PodReadyToStartContainers\")].status"])
        async let events: [[String]] = kubectl.rows(
            of: "events", where: "reason=FailedCreatePodSandBox",
            [".involvedObject.namespace", ".involvedObject.name", ".message"])
        async let leases: [[String]] = kubectl.rows(
            of: "leases", where: "metadata.namespace=kube-system", [".metadata.name", ".spec.renewTime"])
        async let admission: String? = kubectl.failure(
            of: ["run", "gotunnel-doctor", "--namespace=default", "--image=none.invalid/none", "--dry-run=server"])
        var pulse = try await ClusterPulse(agents: agents, pending: pending, events: events, leases: leases, now: .now())
        // A policy that refuses this pod is meant to.
        pulse.webhookFailure = await admission.flatMap { $0.contains("failed calling webhook") ? $0 : nil }
        return pulse
    }

    private static let podFields: [String] = [".metadata.namespace", ".metadata.name", ".spec.nodeName"]

    init(agents: [[String]], pending: [[String]], events: [[String]], leases: [[String]], now: Timestamp) {
        // In RFC 3339 and UTC, text order is time order.
        let limit: String = "\(Timestamp(milliseconds: now.milliseconds - Self.patience))"
        func isOld(_ time: String) -> Bool { !time.isEmpty && time < limit }
        self.unreadyAgents = agents.filter { ["DaemonSet", "Node"].contains($0[3]) && $0[4] == "False" && isOld($0[5]) }.map {
            Pod(name: "\($0[0])/\($0[1])", node: $0[2], reason: $0[6])
        }
        let messages: [String: String] = Dictionary(events.map { ("\($0[0])/\($0[1])", $0[2]) }) { _, last in last }
        self.withoutSandbox = pending.filter { $0[3] != "True" }.compactMap { pod in
            let name = "\(pod[0])/\(pod[1])"
            return messages[name].map { Pod(name: name, node: pod[2], reason: $0) }
        }
        self.leaderless = leases.filter { Self.leases.contains($0[0]) && isOld($0[1]) }.map { $0[0] }
    }
}
