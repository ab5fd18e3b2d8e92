import Addresses
import AdminModel
import KubernetesSetup
import Provisioning
import Settings

/// The node network as this machine's daemon and kernel see it.
struct NodeNetworkFacts: Sendable {
    /// k3s has flannel built in, so there is no DaemonSet for it.
    var isK3s: Bool = false
    /// The interfaces whose packets the kernel does not forward.
    var unforwarded: Set<String> = []
    var isForwarding: Bool { !self.unforwarded.contains(NodeNetworkSettings.interface) }
    var network = NodeNetworkStatus(.off)
    /// On a controller: the other machines' addresses.
    var others: [NodeAddressStatus] = []
    /// Why those two are unknown; nil if they are known.
    var absence: String?
    /// Why the interfaces and routes are unknown.
    var kernelFailure: String?
    var hasTUN = true
    /// A controller's InternalIP, if this user may read it.
    var internalIP: IPAddress?
    /// The addresses that VXLAN devices send from, by device.
    var overlays: [String: IPAddress] = [:]
    /// A worker's kubelet, if it is a process of its own.
    var kubelet: RunningKubelet?
    /// On a worker: by address, why a non-worker Node does not answer through the device.
    var silentNodes: [String: String] = [:]
    /// How many were tried.
    var triedNodes: Int = 0
    /// The routers to which the kernel does not send by their own interface.
    var hiddenRouters: [HiddenRouter] = []

    /// Nil while the node network is down.
    var address: NodeIP? { self.network.nodeIP }

    var isOrdinaryNode: Bool { self.network.role == .ordinaryNode }
}

struct HiddenRouter: Sendable {
    var address: IPAddress
    /// The route that it takes instead.
    var route: CIDR
    var interface: String
}
