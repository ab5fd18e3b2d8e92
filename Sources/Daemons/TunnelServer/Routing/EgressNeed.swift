import Addresses
import AdminModel
import Kubernetes

/// Whether the apiserver would still reach a Node without the egress selector. Pure, but for `all`.
struct EgressNeed {
    /// A Node that the egress listener does not dial directly.
    let node: String
    /// Whether the egress listener reaches it now.
    let isOnline: Bool

    /// A Node that is offline and has a node address gets the benefit of the doubt.
    /// - Parameter address: the IPv4 address of the worker with the Node's name; nil if there is none.
    func holds(despite address: NodeAddressStatus?) -> Bool {
        guard let address else { return true }
        return address.isOfOnlineWorker ? address.problem != nil : self.isOnline
    }

    /// The names of the Nodes that need it, sorted.
    static func all(in table: ClusterMap, direct: [CIDR], addresses: [NodeAddressStatus], offline: Set<String>) -> [String] {
        let byWorker: [String?: [NodeAddressStatus]] = Dictionary(grouping: addresses.filter { !$0.ipv6 }, by: \.worker)
        let nodes: [Node] = table.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        let needs: [EgressNeed] = nodes.compactMap { node in
            guard let kubelet = HostPort(host: .name(node.name), port: node.kubeletPort),
                case .success(let routes) = table.routes(to: kubelet, direct: direct)
            else { return EgressNeed(node: node.name, isOnline: false) }
            guard case .client(let name, _)? = routes.first else { return nil }
            return EgressNeed(node: node.name, isOnline: !offline.contains(name))
        }
        return needs.filter { $0.holds(despite: byWorker[$0.node]?.first) }.map(\.node).sorted()
    }
}
