import Addresses
import Kubernetes
import Support

/// What will not work over the node network in a cluster as it is. Pure.
struct ClusterReview {
    let nodes: [KubernetesObject]
    let cni: CNI
    let nodeCIDR: CIDR

    private static let namesShown: Int = 5

    var warnings: [String] {
        [self.ordinaryNodes, self.flannelMismatch, self.dualStack, self.commonLAN].compactMap {
            $0.map { PrintableText.clean($0, limit: 1_000) }
        }
    }

    private var ordinaryNodes: String? {
        let names = self.nodes.filter { node in
            node.metadata.labels?[CoreDNSPlacement.controlPlaneLabel] == nil
                && node.internalIPv4.map(self.nodeCIDR.contains) == false
        }.compactMap(\.metadata.name)
        guard !names.isEmpty else { return nil }
        return "These Nodes have no node address: \(Self.list(names)). To reach the workers, each has to join: "
            + "run gotunnelctl invite NAME --node-ip INTERNAL-IP, or see \"Ordinary Nodes\" in docs/node-network.md."
    }

    /// Nil if the CNI's setting, which is yet to be applied, corrects it.
    var flannelMismatch: String? {
        guard self.cni.name == "flannel", self.cni.setting == nil else { return nil }
        let mismatches: [String] = self.nodes.compactMap { node in
            guard let announced = node.metadata.annotations?[Kubernetes.Node.flannelAnnotation], let own = node.internalIPv4,
                announced != "\(own)"
            else { return nil }
            return "\(announced) for \(node.metadata.name ?? "") (InternalIP \(own))"
        }
        guard !mismatches.isEmpty else { return nil }
        return "flannel announces \(Self.list(mismatches)). Only InternalIPs are carried, so workers will not reach those pods. "
            + "Start k3s there with --flannel-iface and the interface that has the InternalIP, or restart flannel's pod there."
    }

    private var dualStack: String? {
        let ranges: [CIDR] = self.nodes.flatMap { $0.spec?.podCIDRs ?? [] }.compactMap { CIDR($0) } + self.cni.pools
        guard ranges.contains(where: \.network.isIPv6) else { return nil }
        return "The cluster is dual-stack, but the node network carries only IPv4. By IPv6, a worker's pods will reach no pod or "
            + "Service on another Node, and cannot be reached from there. Keep IPv4 first in each Service's ipFamilies."
    }

    /// The workers' LANs are unknown yet. `join` checks each.
    private var commonLAN: String? {
        let defaults: [CIDR] = ["192.168.0.0/23", "10.0.0.0/23"].compactMap { CIDR($0) }
        guard let pool = self.cni.pools.first(where: { defaults.contains(where: $0.overlaps) }) else { return nil }
        return
            "\(self.cni.name)'s pool \(pool) contains the LAN of many homes and offices. A worker's pods may not reach such a LAN, "
            + "and can get a neighbour's address. If a worker's LAN is in that range, give \(self.cni.name) another pool."
    }

    private static func list(_ items: [String]) -> String { PrintableText.list(items, limit: Self.namesShown) }
}
