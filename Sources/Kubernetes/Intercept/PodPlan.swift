import Addresses
import Netlink
import TunnelWire

/// Decides which destinations of the pod network one Node intercepts, and which source address its connections get.
package struct PodPlan: Sendable {
    package enum Verdict: Sendable, Equatable {
        case intercepted
        /// The destination is on this Node.
        case local
        /// On a Node that shares a network with this one.
        case leftToCNI
        /// Why it is not intercepted.
        case skipped(String)
    }

    package let map: PodMap
    /// This Node's podCIDRs. Without one, its connections have no source address and nothing is intercepted.
    private let own: [(key: CIDR, value: PodRoute)]
    private let links: [HostPort]
    private let ownAddresses: Set<IPAddress>
    /// By podCIDR, the machine's networks that overlap it.
    private var overlaps: [CIDR: [CIDR]] = [:]

    /// - Parameters:
    ///   - tables: the routes by destination, from each server. They are merged, because a server whose apiserver is down knows
    ///     less than the others.
    ///   - links: the addresses that the tunnel itself dials.
    package init(
        node: String, tables: [[String: PodRoute]], links: [HostPort] = [], networks: MachineNetworks = MachineNetworks()
    ) {
        // Where servers disagree, never divert this Node's own pods.
        let rank = { (route: PodRoute) in route.node == node ? 2 : route.isTunnelled ? 1 : 0 }
        let merged = tables.dropFirst().reduce(tables.first ?? [:]) { $0.merging($1) { rank($1) > rank($0) ? $1 : $0 } }
        self.map = PodMap(merged.values)
        self.own = self.map.ranges.filter { $0.value.node == node }.sorted { $0.value.destination < $1.value.destination }
        self.links = links
        self.ownAddresses = Set(networks.addresses.map(\.address))
        for network in networks.ranges {
            for range in self.map.ranges(overlapping: network) { self.overlaps[range, default: []].append(network) }
        }
    }

    package var hasPodCIDR: Bool { !self.own.isEmpty }

    /// Sorted, and without the machine's networks.
    package var ranges: [CIDR] {
        self.map.ranges.filter { self.verdict(on: $0.key, $0.value) == .intercepted }
            .sorted { $0.value.destination < $1.value.destination }.flatMap { $0.key.subtracting(self.overlaps[$0.key] ?? []) }
    }

    /// The parts of an intercepted podCIDR that are the machine's, and whose pods are therefore out of reach. Sorted.
    package func gaps(in range: CIDR) -> [CIDR] { self.overlaps[range].map { range.subtracting(range.subtracting($0)) } ?? [] }

    /// Whether it is a remote pod's address in one of the machine's networks, to which replies would not be intercepted.
    package func isShadowed(_ address: IPAddress) -> Bool {
        guard let found = self.map.range(of: address), let overlaps = self.overlaps[found.range] else { return false }
        return overlaps.contains { $0.contains(address) }
    }

    static func explanation(ofGap gap: CIDR, node: String) -> String {
        "this host's network takes precedence, so the pods of Node \(node) in \(gap) are out of reach; "
            + "renumber the network, or give the cluster another pod CIDR"
    }

    /// Sorted.
    package var kubelets: [HostPort] {
        self.map.kubelets.filter { self.verdict(on: $0.key, $0.value) == .intercepted }
            .sorted { $0.value.destination < $1.value.destination }.map(\.key)
    }

    package func verdict(on range: CIDR, _ route: PodRoute) -> Verdict {
        let isLink = self.links.compactMap(\.address).contains { range.contains($0) }
        let verdict = self.verdict(on: route, isIPv6: range.network.isIPv6, isLink: isLink)
        guard verdict == .intercepted, self.gaps(in: range) == [range] else { return verdict }
        return .skipped(Self.explanation(ofGap: range, node: route.node))
    }

    package func verdict(on kubelet: HostPort, _ route: PodRoute) -> Verdict {
        let verdict = self.verdict(on: route, isIPv6: kubelet.address?.isIPv6 ?? false, isLink: self.links.contains(kubelet))
        guard verdict == .intercepted, let address = kubelet.address, self.ownAddresses.contains(address) else { return verdict }
        return .skipped("this host has the same address as Node \(route.node), whose kubelet is therefore out of reach")
    }

    private func verdict(on route: PodRoute, isIPv6: Bool, isLink: Bool) -> Verdict {
        if let own = self.own.first?.value, own.sharesNetwork(with: route) { return own.node == route.node ? .local : .leftToCNI }
        guard self.own.contains(where: { $0.key.network.isIPv6 == isIPv6 }) else {
            return .skipped("this Node has no \(isIPv6 ? "IPv6" : "IPv4") podCIDR")
        }
        return isLink ? .skipped("the tunnel itself dials this address") : .intercepted
    }

    /// The source that the receiver is to see: one of this Node's pods as it is, and anything else as the pods' gateway, because
    /// replies find their way back only to a podCIDR.
    package func source(for caller: HostPort) -> HostPort? {
        guard let address = caller.address else { return nil }
        if self.own.contains(where: { $0.key.contains(address) }) { return caller }
        return self.own.first { $0.key.network.isIPv6 == address.isIPv6 }
            .flatMap { HostPort(host: .address($0.key.firstHost), port: caller.port) }
    }
}
