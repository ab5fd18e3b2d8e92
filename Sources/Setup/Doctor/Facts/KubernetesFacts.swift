import Addresses
import AdminModel
import Kubernetes
import Settings
import TunnelWire

/// The result of a TLS handshake with a kubelet or an apiserver.
enum TLSOutcome: Sendable, Equatable {
    /// The names in its certificate.
    case connected(names: [String])
    /// The egress listener's answer to CONNECT.
    case rejected(ConnectError)
    case unreachable(String)
    case handshakeFailed(String)
}

/// The kube-apiserver that runs on this machine.
struct ApiserverFacts: Sendable, Equatable {
    enum Selector: Sendable, Equatable {
        /// The flag is missing.
        case unset
        /// The file cannot be parsed, or sends `cluster` traffic to no HTTP CONNECT proxy.
        case unusable(file: String)
        case tcp
        case socket(String, isVisible: Bool, isOurs: Bool)
    }

    var selector: Selector
    var userID: Int
    /// Whether it asks for kubelets by name and not by address.
    var dialsByName: Bool
}

/// The path from a controller's apiserver to the kubelets.
struct EgressFacts: Sendable {
    /// Why this user cannot connect to the socket.
    enum Obstacle: Sendable {
        case notListening
        case forbidden
    }

    /// The result of reading the cluster with the server's kubeconfig.
    enum Cluster: Sendable {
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

    var listeners: EgressSettings.Listeners?
    var obstacle: Obstacle?
    /// Nil if none is visible to this user.
    var apiserver: ApiserverFacts?
    /// Nil without `server.kubernetes`.
    var cluster: Cluster?
    var kubelets: [Kubelet] = []
    /// By Node, ready TCP endpoints of a few of its pods.
    var pods: [String: [HostPort]] = [:]
    var hasNodeNetwork = false
    /// Every address at which a Node may dial an apiserver.
    var apiservers: [HostPort] = []

    var nodes: [Node] { if case .nodes(let nodes)? = self.cluster { nodes } else { [] } }

    /// One for each Node outside the control plane that has any.
    var workerPods: [HostPort] { self.nodes.filter { !$0.isControlPlane }.compactMap { self.pods[$0.name]?.first } }

    /// Whether the apiserver is meant to dial kubelets itself, at their InternalIP.
    var isDirect: Bool { self.hasNodeNetwork && self.listeners == nil }
}

/// A worker's paths to the apiserver and to its own kubelet.
struct WorkerFacts: Sendable {
    enum Interception: Sendable {
        case off
        /// The kernel or a library is lacking.
        case unsupported(String)
        /// Why the client's routes are unknown.
        case unknown(String)
        /// Each route has the outcome of a handshake through its address.
        case routes([(RouteRow, TLSOutcome)])
    }

    var interception: Interception
    /// The kernel modules for lack of which the client does without interception.
    var kernelLacks: [String] = []
    var kubelet: HostPort
    var kubeletOutcome: TLSOutcome
    /// The cluster has a Node of this worker's name. It is asked only if the kubelet does not answer.
    var isNode: Bool = false
    /// The intercepted addresses to which this machine has no route, as for lack of their address family.
    var unrouted: Set<String> = []
}
