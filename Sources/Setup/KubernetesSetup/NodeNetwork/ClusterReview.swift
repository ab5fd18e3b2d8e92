import Addresses
import Kubernetes
import Settings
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
            guard !node.isControlPlane, let address = node.internalIPv4 else { return false }
            return !self.nodeCIDR.contains(address)
        }.compactMap(\.metadata.name)
        guard !names.isEmpty else { return nil }
        return "These Nodes have no node address: \(Self.list(names)). To reach the workers, each has to join: "
            + "run gotunnelctl invite NAME --node-ip INTERNAL-IP, or see \"Add an ordinary Node\" in docs/tasks/add-machines.md."
    }

    /// Nil if the CNI's setting, which is yet to be applied, corrects it.
    var flannelMismatch: String? {
        guard self.cni.name == "flannel", self.cni.setting == nil else { return nil }
        let mismatches: [String] = self.nodes.flatMap { node in
            [(Kubernetes.Node.flannelAnnotation, node.internalIPv4), (Kubernetes.Node.flannelIPv6Annotation, node.internalIPv6)]
                .compactMap { (annotation: String, own: IPAddress?) -> String? in
                    guard let announced = node.metadata.annotations?[annotation], let own, IPAddress(announced) != own,
                        // The operator has chosen it, as with k3s's flannel-external-ip.
                        announced.contains(":") || node.metadata.annotations?["\(annotation)-overwrite"] != announced
                    else { return nil }
                    return "\(announced) for \(node.metadata.name ?? "") (InternalIP \(own))"
                }
        }
        guard !mismatches.isEmpty else { return nil }
        let isK3s: Bool = Distribution(signs: self.nodes.compactMap(\.status?.nodeInfo?.kubeletVersion)) == .k3s
        return
            "flannel announces \(Self.list(mismatches)). The tunnel carries the workers' part of that overlay only by IPv4, and "
            + "the other Nodes send theirs to that address, unencrypted. "
            + (isK3s
                ? "Start k3s there with --flannel-iface and the interface that has the InternalIP."
                : "Restart flannel's pod there, or start k3s with --flannel-iface and the interface that has the InternalIP.")
    }

    /// A kubelet reports only one address unless it is told otherwise.
    private var dualStack: String? {
        guard self.cni.needsIPv6Nodes, (self.nodes.flatMap(\.podCIDRs) + self.cni.pools).contains(where: \.network.isIPv6) else {
            return nil
        }
        let names: [String] = self.nodes.filter { $0.internalIPv6 == nil }.compactMap(\.metadata.name)
        guard !names.isEmpty else { return nil }
        return "The cluster is dual stack, but these Nodes have no IPv6 InternalIP: \(Self.list(names)). Only InternalIPs are "
            + "carried, so IPv6 will not work between them and the workers. Start each kubelet with --node-ip=IPV4,IPV6; on a "
            + "worker, repeat gotunnelctl join."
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
