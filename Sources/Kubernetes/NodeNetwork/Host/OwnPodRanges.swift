import Addresses
import Netlink

/// Where this Node's pods have their addresses. They show the pods of a CNI whose interfaces `PodInterfaces` does not know.
package struct OwnPodRanges: Sendable, Equatable {
    /// Kubernetes gives a Node its podCIDRs whether or not the CNI uses them.
    var podCIDRs: [CIDR]
    /// The operator has written these in `kubernetes.pod_cidrs`.
    var stated: [CIDR]

    package init(podCIDRs: [CIDR] = [], stated: [CIDR] = []) {
        self.podCIDRs = podCIDRs.sorted { $0.description < $1.description }
        self.stated = stated
    }
}

extension NodePlan {
    /// A podCIDR counts only if the machine is its gateway, as a CNI makes it, and has no wider network there.
    var knownPodRanges: [CIDR] {
        let ranges: OwnPodRanges = self.input.podRanges
        guard !self.facts.interfaceNames.values.contains(where: PodInterfaces.hasOwnPools) else { return ranges.stated }
        let inUse: [CIDR] = ranges.podCIDRs.filter { range in
            let own: Set<HostNetworks.Address> = self.facts.networks.addresses.filter { $0.subnet.overlaps(range) }
            return own.contains { $0.address == range.firstHost } && own.allSatisfy { range.contains($0.subnet) }
        }
        return ranges.stated + inUse
    }
}
