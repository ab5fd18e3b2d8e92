import Addresses
import AdminModel
import Kubernetes
import Netlink
import NodeNetwork
import Support
import TunnelWire

/// Recognises a worker whose kubelet has registered under another name and with its LAN address, as an agent of k3s does once it
/// has lost its settings. Such a Node looks like one that has yet to join. Pure.
///
/// Two homes may both use 192.168.1.10, and a worker can claim any address. So no packet is sent to a worker because of this. The
/// Node is named, and the guard keeps its overlay from leaving the controller's own network.
struct StrayNodes {
    /// The Nodes that are not on the control plane, and have no client of their name.
    let nodes: [Node]
    /// By the workers' names.
    let sharedAddresses: [String: [RouteClaims.SharedAddress]]
    /// The last value of `guarded`. The overlay is still sent there while the worker is offline, and so claims nothing.
    let earlier: [IPAddress]
    /// Whether an address is in a subnet of this controller.
    let isNeighbour: (IPAddress) -> Bool

    /// A public address counts only if the worker's link comes from it. Otherwise any worker could cut off a Node at another provider.
    var guarded: [IPAddress] {
        let addresses: [IPAddress] = self.nodes.compactMap(\.internalIPv4).filter { address in
            self.earlier.contains(address) || self.claims(to: address).values.contains { $0.isLinkSource || address.isPrivate }
        }
        return Set(addresses.compactMap(\.node)).sorted().map(\.ip)
    }

    var rows: [RouteRow] {
        self.nodes.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4 else { return nil }
            let workers: [String] = self.claims(to: address).keys.sorted()
            guard !workers.isEmpty || self.earlier.contains(address) else { return nil }
            let worker: String =
                workers.isEmpty
                ? "a worker that is offline or has moved" : "the worker " + workers.prefix(3).joined(separator: " or ")
            let reason: String =
                "the Node \(node.name) has the LAN address of \(worker). If it is that "
                + "machine, its kubelet has lost its node address, as after installing k3s again: run gotunnelctl join there"
                + "; if the Node then has another name, run kubectl delete node \(node.name)"
            return RouteRow(destination: "\(address)", kind: .nodeNetwork, reason: reason)
        }
    }

    /// By the workers' names. A Node at 192.168.1.10 beside this controller is not the worker with that address in a distant home.
    private func claims(to address: IPAddress) -> [String: RouteClaims.SharedAddress] {
        self.sharedAddresses.compactMapValues { claims in
            let matching: [RouteClaims.SharedAddress] = claims.filter { $0.address.ip == address }
            guard let first = matching.first else { return nil }
            return matching.first(where: \.isLinkSource) ?? (self.isNeighbour(address) ? nil : first)
        }
    }
}

extension StrayNodes {
    init(_ routing: RoutingTable, earlier assignment: NodeAssignment?) {
        let shared: [String: [RouteClaims.SharedAddress]] = routing.nodes?.sharedAddresses ?? [:]
        let earlier: [IPAddress] = assignment?.controller?.strayNodes ?? []
        let suspects: Set<IPAddress> = Set(shared.values.joined().map(\.address.ip) + earlier)
        let all: [Node] = suspects.isEmpty ? [] : routing.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        let nodes: [Node] = all.filter { node in
            guard let address = node.internalIPv4, suspects.contains(address), !node.isControlPlane else { return false }
            // A new process has no owners yet.
            let owner: NodeTable.Owner = address.node.flatMap { routing.nodes?.owner(of: $0) } ?? .host
            return owner == .host && !routing.isTunnelled(node.name)
        }
        self.init(nodes: nodes, sharedAddresses: shared, earlier: earlier, isNeighbour: HostNetworks.isOnLink)
    }
}
