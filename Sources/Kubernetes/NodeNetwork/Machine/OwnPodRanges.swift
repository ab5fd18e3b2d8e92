import Addresses
import Netlink

/// Where this Node's pods have their addresses. They show the pods of a CNI that `KnownInterface` does not list.
struct OwnPodRanges: Sendable, Equatable {
    /// Kubernetes gives a Node its podCIDRs whether or not the CNI uses them.
    let podCIDRs: [CIDR]
    /// The operator has written these in `kubernetes.pod_cidrs`.
    let stated: [CIDR]

    func known(on facts: MachineFacts) -> [CIDR] { self.stated + self.podCIDRsInUse(on: facts) }

    /// The interfaces that have an address in a podCIDR, or a route into a stated range.
    func interfaces(on facts: MachineFacts) -> [String] {
        guard !facts.hasCNIWithOwnPools else { return [] }
        let inUse = RangeSet(self.podCIDRsInUse(on: facts))
        let byAddress: [String] = facts.addresses.filter { inUse.contains($0.address) }.compactMap {
            facts.interfaceNames[$0.interface]
        }
        let routes: [MachineFacts.OwnRoute] = facts.routes.filter { route in
            self.stated.contains { $0.contains(route.destination) }
        }
        return byAddress + routes.flatMap(\.interfaces)
    }

    /// Guesses which podCIDRs the CNI uses. One counts only if the machine has its first address, as a CNI's bridge does, and has
    /// no wider network there. So with the podCIDR 192.168.1.0/24, a bridge at 192.168.1.1/24 leads to pods, and a LAN at
    /// 192.168.1.10/24 does not.
    ///
    /// If the machine is itself the router 192.168.1.1 of such a LAN, the machines there count as pods and may enter the cluster.
    /// If a CNI's bridge is missed, it is outside, and its pods are kept out. `kubernetes.interfaces` corrects either.
    private func podCIDRsInUse(on facts: MachineFacts) -> [CIDR] {
        guard !facts.hasCNIWithOwnPools else { return [] }
        return self.podCIDRs.filter { range in
            let own: Set<MachineNetworks.Address> = facts.networks.addresses.filter { $0.subnet.overlaps(range) }
            return own.contains { $0.address == range.firstHost } && own.allSatisfy { range.contains($0.subnet) }
        }
    }
}
