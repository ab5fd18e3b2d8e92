import Addresses
import Netlink
import Support

/// A way by which the guard lets packets leave unencrypted: to these destinations, by this interface, and through one of these
/// gateways or none. If the route goes, a new connection takes the default route, which the guard notices at once. Pure.
struct ClearPath: Sendable, Equatable {
    let interface: String
    var destinations: [CIDR] = []
    var gateways: [IPAddress] = []

    /// Returns one path for each interface.
    fileprivate static func of(_ routes: [HostFacts.OwnRoute], to destinations: (HostFacts.OwnRoute) -> [CIDR]) -> [ClearPath] {
        var paths: [String: ClearPath] = [:]
        for route in routes where !route.leadsToPods {
            let ranges: [CIDR] = destinations(route)
            for interface in route.interfaces where !ranges.isEmpty {
                paths[interface, default: ClearPath(interface: interface)].destinations += ranges
                paths[interface]?.gateways += route.gateways
            }
        }
        return paths.values.sorted { $0.interface < $1.interface }
    }
}

extension TunnelList {
    /// On a worker: its own routes to addresses of `lan_hosts`.
    func clearPaths(_ facts: HostFacts) -> [ClearPath] {
        let kept = RangeSet(self.entries.flatMap(\.keptRanges))
        return ClearPath.of(facts.specificRoutes) { kept.intersection($0.destination) }
    }
}

extension NodePlan {
    private static let privateRanges: [CIDR] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"].compactMap {
        CIDR($0)
    }

    /// On a controller: its own network, in which it passes the workers' packets on to Nodes and `lan_hosts`.
    var privateNetwork: [ClearPath] {
        let privateRanges = RangeSet(Self.privateRanges)
        func specific(_ route: HostFacts.OwnRoute) -> [CIDR] {
            self.isDeliberate(route) ? [route.destination] : privateRanges.intersection(route.destination)
        }
        let near = RangeSet(ClearPath.of(self.facts.specificRoutes, to: specific).flatMap(\.destinations))
        let others: [IPAddress] = self.assignment.controllers.filter { !self.localAddresses.contains($0) }
        // With several sites, a private address may belong to another, and the default route would take it to the provider.
        let hasOneSite: Bool = self.assignment.dialsPeersPrivately || others.allSatisfy(near.contains)
        return ClearPath.of(self.facts.routes) { route in
            guard route.destination.isDefault else { return specific(route) }
            guard hasOneSite, route.interfaces.allSatisfy(self.hasPrivateAddress) else { return [] }
            // A stopped server beyond a router has no fallback route, so its machine could not answer.
            return privateRanges.intersection(route.destination).flatMap { $0.subtracting(others.map { CIDR($0) }) }
        }
    }

    /// The private entries of `lan_hosts` to which a controller has no such way.
    var distantLANHosts: [CIDR] {
        let network = RangeSet(self.privateNetwork.flatMap(\.destinations) + self.localAddresses.map { CIDR($0) })
        return self.assignment.lanHosts.map(\.range).filter { $0.network.isPrivate && !network.overlaps($0) }
    }

    /// Whether it is the route to a connected subnet, or one that the operator has made for a single machine. A wider one without
    /// a gateway may also lead to a provider, as that of a PPP line does.
    private func isDeliberate(_ route: HostFacts.OwnRoute) -> Bool {
        guard route.destination != CIDR(route.destination.network) else { return true }
        // An address from DHCPv6 has no subnet.
        let isIPv6Link: Bool = self.family == .ipv6 && route.destination.length >= 64
        let isOwnSubnet: Bool = self.facts.networks.addresses.contains { $0.subnet.contains(route.destination) }
        return route.gateways.isEmpty && (isIPv6Link || isOwnSubnet)
    }

    private func hasPrivateAddress(_ interface: String) -> Bool {
        self.facts.networks.addresses.contains { own in
            let isOfInterface: Bool = self.facts.interfaceNames[own.interface] == interface
            return isOfInterface && AddressFamily(own.address) == self.family && own.address.isPrivateOrUniqueLocal
        }
    }
}
