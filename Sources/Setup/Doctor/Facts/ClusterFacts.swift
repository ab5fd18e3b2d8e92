import Addresses
import Kubernetes

/// The cluster's Nodes and kubelets as a controller finds them, in any mode.
struct ClusterFacts: Sendable {
    /// The result of reading the cluster with the server's kubeconfig.
    enum Access: Sendable {
        case nodes([Node])
        case failed(APIError)
        case kubeconfigUnusable
    }

    struct Kubelet: Sendable {
        var node: String
        var target: String
        /// Nil if time ran out before its turn.
        var outcome: TLSOutcome?
    }

    /// Nil without `server.kubernetes`.
    var access: Access?
    var kubelets: [Kubelet] = []
    /// Whether the kubelets are dialled at their InternalIP, and not through the egress socket.
    var isDirect: Bool = false
    /// By Node, ready TCP endpoints of a few of its pods.
    var pods: [String: [HostPort]] = [:]
    var services: [SampleService] = []
    /// Every address at which a Node may dial an apiserver.
    var apiservers: [HostPort] = []

    var nodes: [Node] { if case .nodes(let nodes)? = self.access { nodes } else { [] } }

    /// Those whose kubelet has answered.
    var nodesWithKubelet: [Node] {
        let names = Set<String>(self.kubelets.compactMap { if case .connected? = $0.outcome { $0.node } else { nil } })
        return self.nodes.filter { names.contains($0.name) }
    }

    /// One for each Node outside the control plane that has any.
    var workerPods: [HostPort] { self.nodes.filter { !$0.isControlPlane }.compactMap { self.pods[$0.name]?.first } }
}
