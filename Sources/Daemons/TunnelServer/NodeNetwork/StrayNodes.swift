import Addresses
import AdminModel
import Kubernetes
import Netlink
import Support
import TunnelWire

/// Recognises a worker whose kubelet has registered under another name and with its LAN address, as an agent of k3s does once it
/// has lost its settings. Such a Node looks like one that has yet to join. Pure.
///
/// A worker can claim any LAN address, so the result is only advice, and changes no route.
struct StrayNodes {
    /// The Nodes that run no daemon.
    let nodes: [Node]
    /// By the workers' names.
    let locators: [String: Locator]
    /// Whether an address is in a subnet of this controller.
    let isNeighbour: (IPAddress) -> Bool

    var rows: [RouteRow] {
        self.nodes.sorted { $0.name < $1.name }.compactMap { node in
            guard let address = node.internalIPv4, case let workers = self.workers(at: address), !workers.isEmpty else {
                return nil
            }
            let reason: String =
                "the Node \(node.name) has the LAN address of the worker \(workers.prefix(3).joined(separator: " or ")). If it is that "
                + "machine, its kubelet has lost its node address, as after installing k3s again: run gotunnelctl join there"
                + "; if the Node then has another name, run kubectl delete node \(node.name)"
            return RouteRow(destination: "\(address)", kind: .nodeNetwork, reason: reason)
        }
    }

    /// A Node at 192.168.1.10 beside this controller is not the worker that has the same address in a distant home.
    private func workers(at address: IPAddress) -> [String] {
        let number: UInt32? = address.ipv4
        return self.locators.filter { _, locator in
            locator.locals.contains { $0.address == number } && (locator.observed == address.bytes || !self.isNeighbour(address))
        }.keys.sorted()
    }
}

extension StrayNodes {
    init(_ table: NodeTable, _ routing: RoutingTable) {
        let all: [Node] = routing.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        let nodes: [Node] = all.filter { node in
            !node.isControlPlane && node.internalIPv4?.node.flatMap { table.owners[$0] } == .host
        }
        let addresses = Set(nodes.compactMap { $0.internalIPv4?.ipv4 })
        let locators: [String: Locator]? = nodes.isEmpty ? nil : routing.nodes?.introducer.update { $0.locators(at: addresses) }
        self.init(nodes: nodes, locators: locators ?? [:], isNeighbour: HostNetworks.isOnLink)
    }
}
