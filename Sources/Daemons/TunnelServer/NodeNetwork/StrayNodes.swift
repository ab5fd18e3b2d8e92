import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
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
    /// The last value of `guarded`.
    let earlier: [IPAddress: String]
    /// Whether a worker still has a node address. It claims nothing while it is offline or being upgraded, but its Node stays.
    let isEnrolled: (String) -> Bool
    /// Whether an address is in a subnet of this controller.
    let isNeighbour: (IPAddress) -> Bool

    /// The kubelets that `guarded` needs to have dialled.
    var suspects: Set<HostPort> {
        Set(
            self.nodes.compactMap { node in
                guard let address = node.internalIPv4, address.isPrivate, self.suspect(at: address) != nil else { return nil }
                return HostPort(host: .address(address), port: node.kubeletPort)
            })
    }

    /// By each address, the worker that is taken for that Node.
    ///
    /// Any worker can claim the address of an innocent Node, so each claim needs evidence. For 198.51.100.7 it is that the worker's
    /// link comes from there. For 10.0.1.10 it is that no kubelet answers this controller there, as one in another subnet would.
    /// - Parameter answers: whether the kubelet at an address has answered. One that is yet to be dialled stays as it was.
    func guarded(answers: [IPAddress: Bool]) -> [IPAddress: String] {
        var guarded: [IPAddress: String] = [:]
        for address in self.nodes.compactMap(\.internalIPv4) {
            let isLinkSource: Bool = self.claims(to: address).values.contains(where: \.isLinkSource)
            let isSilent: Bool = answers[address].map { !$0 } ?? (self.earlier[address] != nil)
            if isLinkSource || isSilent { guarded[address] = self.suspect(at: address) }
        }
        return guarded
    }

    var addresses: [NodeAddressStatus] {
        self.nodes.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4 else { return nil }
            let workers: [String] = self.claims(to: address).keys.sorted()
            let named: [String] = workers.isEmpty ? [self.suspect(at: address)].compactMap(\.self) : workers
            guard !named.isEmpty else { return nil }
            let worker: String = "the worker " + named.prefix(3).joined(separator: " or ")
            let reason: String =
                "the Node \(node.name) has the LAN address of \(worker). If it is that "
                + "machine, its kubelet has lost its node address, as after installing k3s again: run gotunnelctl join there"
                + "; if the Node then has another name, run kubectl delete node \(node.name)"
            return NodeAddressStatus("\(address)").with(.strayNode, reason)
        }
    }

    private func suspect(at address: IPAddress) -> String? {
        self.claims(to: address).filter { $0.value.isLinkSource || address.isPrivate }.keys.min()
            ?? self.earlier[address].flatMap { self.isEnrolled($0) ? $0 : nil }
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
    init(_ routing: ClusterMap, _ records: Records, earlier assignment: NodeAssignment?) {
        let shared: [String: [RouteClaims.SharedAddress]] = routing.nodes?.sharedAddresses ?? [:]
        let earlier: [IPAddress: String] = assignment?.controller?.strayNodes ?? [:]
        let suspects: Set<IPAddress> = Set(shared.values.joined().map(\.address.ip) + earlier.keys)
        let all: [Node] = suspects.isEmpty ? [] : routing.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        let nodes: [Node] = all.filter { node in
            guard let address = node.internalIPv4, suspects.contains(address), !node.isControlPlane else { return false }
            // A new process has no owners yet.
            let owner: NodeTable.Owner = address.node.flatMap { routing.nodes?.owner(of: $0) } ?? .nodeWithoutDaemon
            return owner == .nodeWithoutDaemon && !routing.isTunnelled(node.name)
        }
        self.init(
            nodes: nodes, sharedAddresses: shared, earlier: earlier,
            isEnrolled: { records.nodeAddress(of: .worker($0)) != nil },
            isNeighbour: MachineNetworks.isOnLink)
    }
}
