import Addresses
import Netlink
import Settings
import Support

/// While kube-proxy has no rule for a ClusterIP, as after `nft flush ruleset`, a worker's packets for it would follow the default
/// route. They are routed into the device instead, and dropped.
extension NodePlan {
    /// Prefix lengths of IPv4.
    private static let usualLAN = 24
    private static let widestLAN = 16
    /// Of the widest Service CIDR that is usual, as of kubeadm's 10.96.0.0/12.
    private static let serviceHostBits = 20

    /// Without the Nodes and this machine's subnets: kubeadm's 10.96.0.0/12 overlaps many a LAN. A netmask such as /8 says nothing
    /// about where machines are.
    var serviceRanges: [CIDR] {
        let own: [CIDR] = self.machineAddresses.map {
            $0.subnet.length >= Self.widestLAN ? $0.subnet : CIDR(around: $0.address, length: Self.usualLAN)
        }
        let machines = RangeSet(own + (self.ownAddresses + self.machines).map { CIDR($0) })
        return self.input.assignment.serviceRanges.filter { AddressFamily($0.network) == self.family }
            .flatMap { $0.subtracting(machines.intersection($0)) }
    }

    /// Where this worker's pods have their addresses, as far as it knows. Cilium's never send a ClusterIP to the kernel.
    var podsBehindKubeProxy: [CIDR] {
        guard self.input.isWorker, !self.facts.hasCilium else { return [] }
        let pools: [CIDR] = self.facts.hasCNIWithOwnPools ? self.input.assignment.podRanges : []
        return (self.input.podRanges.known(on: self.facts) + pools).filter { AddressFamily($0.network) == self.family }
    }

    /// The addresses in the ranges to which a worker has another way than the default route.
    private var routedAmongServices: [CIDR] {
        self.facts.specificRoutes.map(\.destination) + self.assignment.lanHosts.map(\.range)
    }

    /// These are closed for every sender. The machine may have used their neighbours in the range before it joined.
    var closedClusterIPs: [IPAddress] {
        guard self.input.isWorker else { return [] }
        let services = RangeSet(self.serviceRanges)
        let taken = RangeSet(self.routedAmongServices + self.input.links.addresses.map { CIDR($0) })
        return self.input.assignment.clusterIPs.filter { services.contains($0) && !taken.contains($0) }
    }

    /// These are closed for pods, which also call Services that are deleted, or so new that no server has told of them.
    var rangesClosedToPods: [CIDR] {
        guard !self.podsBehindKubeProxy.isEmpty else { return [] }
        let taken = RangeSet(self.routedAmongServices + self.sitesAmongServices)
        return self.serviceRanges.flatMap { $0.subtracting(taken.intersection($0)) }
    }

    /// The destinations of the routing rules. They stay as Services come and go, because a change of the rules loses packets.
    func serviceBlocks(without others: [CIDR]) -> [CIDR] {
        let ranges: [CIDR] = self.input.assignment.serviceRanges.filter { AddressFamily($0.network) == self.family }
        let blocks: [CIDR] = ranges.map { Self.serviceBlock(around: $0.network) }.withoutDuplicates()
        return blocks.flatMap { $0.subtracting(others) }.filter(RangeSet(ranges).overlaps)
    }

    private static func serviceBlock(around address: IPAddress) -> CIDR {
        CIDR(around: address, length: CIDR(address).length - Self.serviceHostBits)
    }

    /// Without those of interfaces such as kube-ipvs0, which are ClusterIPs.
    private var machineAddresses: Set<MachineNetworks.Address> {
        self.facts.addresses.filter { !KnownInterface.leadsToPods(self.facts.interfaceNames[$0.interface] ?? "") }
    }

    /// A site that lies in the Service CIDR probably has further subnets there. Each range is a /16 at most, so several show a wide
    /// Service CIDR such as kubeadm's.
    private var sitesAmongServices: [CIDR] {
        self.facts.addresses.filter { !$0.address.isIPv6 && self.leadsToMachines($0.interface) }.compactMap { own in
            let block = Self.serviceBlock(around: own.address)
            let services: [CIDR] = self.input.assignment.serviceRanges.filter(block.overlaps)
            return services.count > 1 || services.contains { $0.contains(own.address) } ? block : nil
        }
    }
}
