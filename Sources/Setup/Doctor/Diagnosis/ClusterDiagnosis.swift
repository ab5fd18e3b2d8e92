import Kubernetes
import Support
import TunnelWire

/// The checks `kubernetes` and `kubelet` on a controller.
enum ClusterDiagnosis {
    /// - Parameter unreached: the Nodes that the check `nodes` does not reach at all. Unless the kubelets are dialled through the
    ///   egress socket, it follows that theirs are silent.
    static func findings(_ facts: ClusterFacts, daemon: DaemonFacts, besides unreached: Set<String> = []) -> [Finding] {
        guard let access = facts.access else { return [] }
        return [Self.access(access)] + Self.kubelets(facts, daemon, besides: facts.isDirect ? unreached : [])
    }

    /// What Kubernetes holds against the Nodes whose kubelet answers. For the others, their silence is the finding.
    /// - Parameter isComplete: without `--nodes` all is only a warning, because a script may run `doctor` before a Node has its CNI.
    static func readiness(_ facts: ClusterFacts, isComplete: Bool) -> [Finding] {
        let nodes: [Node] = facts.nodesWithKubelet
        let complaints: [Finding] = nodes.compactMap { node in
            node.complaint.map {
                Finding(
                    .kubernetes, isComplete ? .fault : .warning, about: node.name, "its kubelet answers, but its Node \($0)",
                    remedy: "\(Self.nextLayer(of: node)); see kubectl describe node \(node.name)")
            }
        }
        let cordoned: [String] = isComplete ? nodes.filter(\.isCordoned).map(\.name) : []
        let cordon = Finding(
            .kubernetes, .warning, about: PrintableText.list(cordoned, limit: 10), "is cordoned, so it gets no new pod",
            remedy: "after its maintenance, run kubectl uncordon NAME")
        return complaints.limited() + (cordoned.isEmpty ? [] : [cordon])
    }

    /// By the kubelet's own words.
    private static func nextLayer(of node: Node) -> String {
        let cni = "look at the CNI there: its pod, and its files in /etc/cni/net.d"
        guard let reason = node.unreadiness else {
            return node.troubles == ["NetworkUnavailable"] ? cni : "free that resource there; its kubelet evicts pods until then"
        }
        if reason.contains("NetworkPluginNotReady") { return cni }
        if reason.contains("container runtime") || reason.contains("PLEG") {
            return "look at the container runtime there, such as containerd"
        }
        return "look at journalctl -u kubelet there, and at its way to the apiserver"
    }

    private static func access(_ access: ClusterFacts.Access) -> Finding {
        switch access {
        case .nodes(let nodes): return Finding(.kubernetes, .ok, "the kubeconfig works, \(counted(nodes.count, "Node"))")
        case .kubeconfigUnusable: return Finding(.kubernetes, .skipped, "the kubeconfig cannot be loaded")
        case .failed(let error):
            let remedy =
                switch error.status {
                case 401: "renew the credentials in server.kubernetes.kubeconfig (gotunnelctl kubernetes-sync)"
                case 403: "allow its user to list and watch, as in rbac.yaml (gotunnelctl kubernetes-sync)"
                default: "check that kube-apiserver runs, and the server and CA in the kubeconfig"
                }
            return Finding(.kubernetes, .fault, "cannot read the cluster: \(error)", remedy: remedy)
        }
    }

    private static func kubelets(_ facts: ClusterFacts, _ daemon: DaemonFacts, besides unreached: Set<String>) -> [Finding] {
        guard case .nodes(let nodes)? = facts.access else { return [Finding(.kubelet, .skipped, "the Nodes are unknown")] }
        let count = nodes.count
        guard daemon.status != nil else { return [Finding(.kubelet, .skipped, daemon.absence)] }
        guard facts.kubelets.count == count else { return [Finding(.kubelet, .skipped, "the egress socket cannot be used")] }
        let names = Set(facts.kubelets.map(\.node))
        let faults = facts.kubelets.compactMap {
            facts.isDirect ? Self.directFault(of: $0, nodes: names) : Self.fault(of: $0, nodes: names)
        }
        let untried = facts.kubelets.count { $0.outcome == nil }
        let reached = count - faults.count - untried
        let way = facts.isDirect ? "at their InternalIP" : "through the egress socket"
        let summary = Finding(.kubelet, .ok, "\(reached) of \(counted(count, "kubelet")) reached \(way)")
        let late = Finding(.kubelet, .skipped, "no time was left for \(counted(untried, "Node"))", remedy: "raise --timeout")
        let unexplained: [Finding] = faults.filter { !unreached.contains($0.subject ?? "") }
        return (reached > 0 || count == 0 ? [summary] : []) + unexplained.limited() + (untried > 0 ? [late] : [])
    }

    private static func fault(of kubelet: ClusterFacts.Kubelet, nodes: Set<String>) -> Finding? {
        let (message, remedy): (String, String?)
        switch kubelet.outcome {
        case nil: return nil
        case .connected(let names):
            // A kubelet's certificate has its Node's name as a DNS name, whether it is self-signed or not.
            guard !names.contains(kubelet.node), let other = names.first(where: nodes.contains) else { return nil }
            message = "the kubelet of \(other) answers instead"
            remedy = Self.tunnel(kubelet.node)
        case .rejected(let error):
            message = "CONNECT \(kubelet.target): \(error)"
            remedy = Self.remedy(error, kubelet.node)
        case .unreachable(let reason):
            message = "CONNECT \(kubelet.target): \(reason)"
            remedy = "see the server's log"
        case .handshakeFailed(let reason):
            message = "TLS handshake with \(kubelet.target) failed: \(reason)"
            remedy = "check the kubelet's log and serving certificate, and run gotunnelctl doctor on that Node"
        }
        return Finding(.kubelet, .fault, about: kubelet.node, message, remedy: remedy)
    }

    private static func directFault(of kubelet: ClusterFacts.Kubelet, nodes: Set<String>) -> Finding? {
        guard let fault = Self.fault(of: kubelet, nodes: nodes) else { return nil }
        switch kubelet.outcome {
        case .unreachable(let reason):
            return Finding(
                .kubelet, .fault, about: kubelet.node, "\(kubelet.target): \(reason)", remedy: Self.examine(kubelet.node))
        case .connected:
            return Finding(
                .kubelet, .fault, about: kubelet.node, fault.message,
                remedy: "run gotunnelctl join --node-network on \(kubelet.node)")
        default: return fault
        }
    }

    private static func remedy(_ error: ConnectError, _ node: String) -> String? {
        switch error.status {
        // The reason includes the remedy.
        case 409: nil
        case 502, 504: "start its kubelet; " + (error.wasDialledByServer ? Self.tunnel(node) : Self.examine(node))
        case 503: Self.examine(node)
        default: "see gotunnelctl routes"
        }
    }

    private static func examine(_ node: String) -> String { "run gotunnelctl doctor on \(node)" }

    private static func tunnel(_ node: String) -> String {
        "to tunnel it, its client needs the name \(node), kubernetes: {} and a credential bound to that name"
    }
}
