import Addresses
import AdminModel
import Kubernetes

/// How a controller reaches one Node over the node network.
struct NodeHealth: Sendable {
    enum Echo: Sendable, Equatable {
        /// A packet of the path's MTU was answered too.
        case answered(size: Int)
        case onlySmall(lostSize: Int)
        case failed(String)
        /// This user may not send ICMP.
        case untried
    }

    /// The same by IPv6.
    struct IPv6: Sendable {
        var route: NodeAddressStatus?
        /// The echo goes to its IPv6 InternalIP.
        var echo: Echo = .untried
        var pods: [WorkloadFacts.Attempt] = []

        var reachedPod: HostPort? { self.pods.first { $0.failure == nil }?.target }
    }

    /// Who can send from a Node.
    enum Agent: Sendable, Equatable {
        case thisMachine
        case daemon(String)
        /// Its daemon is offline, or the machines are unknown.
        case absent
        /// It runs no gotunnel, and needs routes by hand.
        case withoutDaemon
        /// The same, but `isolated_nodes` says that it does without the workers.
        case isolated
    }

    var node: Node
    var agent: Agent = .absent
    /// Its address as the server knows it, if it is or was a worker.
    var route: NodeAddressStatus?
    var echo: Echo = .untried
    var kubelet: TLSOutcome?
    var pods: [WorkloadFacts.Attempt] = []
    /// To the pod that has answered.
    var podEcho: Echo = .untried
    var ipv6 = IPv6()
    /// The report is about this Node alone, and has its own diagnosis.
    var isAskedToo: Bool = false
    /// The first of the pods from which its pods were tried; nil for this machine.
    var sourcePod: PodNamespace?

    /// One that accepts the connection is preferred to one that refuses it.
    var reachedPod: HostPort? {
        let reached: [WorkloadFacts.Attempt] = self.pods.filter { $0.failure == nil }
        return (reached.first { !$0.isRefused } ?? reached.first)?.target
    }
    var hasKubelet: Bool { if case .connected? = self.kubelet { true } else { false } }
}
