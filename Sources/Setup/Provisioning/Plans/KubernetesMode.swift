import Addresses
import Enrolment
import Settings

/// How a machine takes part in its Kubernetes cluster.
package struct KubernetesMode: Sendable, Equatable {
    /// Nil if it is off.
    package var podNetwork: SetupRecord.PodNetwork?
    /// Nil if it is off.
    package var nodeNetwork: SetupRecord.NodeNetwork?
    /// Whether a controller's apiserver uses the egress selector.
    package var hasEgress = true
    /// Nil where kubeadm's files say how to reach the apiserver.
    package var apiserver: SetupRecord.Apiserver?

    package init(podNetwork: SetupRecord.PodNetwork? = nil, nodeNetwork: SetupRecord.NodeNetwork? = nil, hasEgress: Bool = true) {
        self.podNetwork = podNetwork
        self.nodeNetwork = nodeNetwork
        self.hasEgress = hasEgress
    }

    /// Adds what only the inviting controller knows. It comes from the network and goes into the configuration.
    mutating func inherit(from controller: JoinAnswer.Controller, on machine: Machine) {
        if let ranges = controller.clusterCIDRs, !ranges.isEmpty, podNetwork != nil { podNetwork = .init(clusterCIDRs: ranges) }
        guard var network = nodeNetwork else { return }
        network.cidr =
            network.cidr ?? "\(controller.nodeCIDR.flatMap(NodeNetworkSettings.cidr) ?? NodeNetworkSettings.defaultCIDR)"
        network.allowedPorts = controller.allowedPorts?.compactMap { PortRange($0)?.description } ?? []
        let pools = controller.clusterCIDRs?.compactMap { CIDR($0)?.description } ?? []
        if network.pools == nil, !pools.isEmpty { network.pools = pools }
        nodeNetwork = network
        guard !hasEgress, !FileChanges.exists(machine.path(Machine.apiserverManifest)) else { return }
        apiserver = controller.apiserverTarget.flatMap { HostPort($0) }.map { .init(address: $0) }
    }
}

extension SetupRecord {
    /// The mode's parts are stored as separate fields, because earlier versions expect `podNetwork`.
    package var mode: KubernetesMode {
        get {
            var mode = KubernetesMode(podNetwork: podNetwork, nodeNetwork: nodeNetwork, hasEgress: lacksEgress != true)
            mode.apiserver = apiserver
            return mode
        }
        set {
            podNetwork = newValue.podNetwork
            nodeNetwork = newValue.nodeNetwork
            apiserver = newValue.apiserver
            lacksEgress = newValue.hasEgress ? nil : true
        }
    }
}
