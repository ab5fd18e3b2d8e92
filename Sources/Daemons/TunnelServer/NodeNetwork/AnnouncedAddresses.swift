import Addresses
import Kubernetes
import TunnelWire

extension NodeTable {
    /// By each other address that a Node's overlay announces, the address by which the tunnel knows that Node.
    ///
    /// A kubelet can announce anything, so a Node gets no address that a non-worker Node has, and of two claims the older wins.
    func announcedAddresses(_ input: Input) -> [IPAddress: IPAddress] {
        let nodes: [Node] = input.nodes ?? []
        guard nodes.contains(where: input.announcesAnotherAddress) else { return [:] }
        func tunnelAddress(of node: Node) -> NodeAddress? {
            self.workers[node.name] ?? (input.isNonWorker(node) ? node.internalIPv4?.node : nil)
        }
        var holders: [Host: String] = [:]
        for node in nodes where !input.isWorker(node) { for address in node.addresses { holders[address] = node.name } }
        let claimants: [Node] = nodes.filter(input.announcesAnotherAddress).sorted { one, other in
            input.isWorker(one) == input.isWorker(other) ? one.isOlder(than: other) : input.isWorker(other)
        }
        var announced: [IPAddress: IPAddress] = [:]
        for node in claimants {
            guard let target = tunnelAddress(of: node), self.owners[target] != nil else { continue }
            for address in input.overlayAddresses(of: node) where address.isRoutable && !input.range.contains(address) {
                let isTaken: Bool = address.node.flatMap { self.owners[$0] } != nil || announced[address] != nil
                guard !isTaken, holders[.address(address), default: node.name] == node.name else { continue }
                announced[address] = target.ip
            }
        }
        return announced
    }
}

extension NodeTable.Input {
    /// A CNI that announces no address, such as Cilium, sends to the InternalIP. A worker's kubelet may report the wrong one.
    fileprivate func overlayAddresses(of node: Node) -> [IPAddress] {
        guard node.overlayAddresses.isEmpty, self.isWorker(node) else { return node.overlayAddresses }
        return [node.internalIPv4].compactMap(\.self)
    }

    func announcesAnotherAddress(_ node: Node) -> Bool {
        let usual: IPAddress? = self.isNonWorker(node) ? node.internalIPv4 : nil
        return self.overlayAddresses(of: node).contains { $0 != usual && !self.range.contains($0) }
    }
}
