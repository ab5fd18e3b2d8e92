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
    /// On a controller: its own network, in which it passes the workers' packets on to Nodes and `lan_hosts`.
    ///
    /// The default route counts only if all controllers share a network. Suppose that c1 is at home and c2 in an office with the
    /// listed host 10.0.0.50: c1's default route would take that address to the provider, unencrypted.
    var privateNetwork: [ClearPath] {
        let others: [IPAddress] = self.assignment.controllers.filter { !self.localAddresses.contains($0) }
        // k3s may list a cloud controller at its public address too, which says nothing of its site.
        let peerAliases: [IPAddress] = self.assignment.controller?.peerAliases ?? []
        let hasOneSite: Bool = self.distant(among: others).allSatisfy(peerAliases.contains)
        return ClearPath.of(self.facts.routes) { route in
            guard route.destination.isDefault else { return self.privateParts(ofSpecific: route) }
            guard hasOneSite, self.isPrivateDefault(route) else { return [] }
            // A stopped server beyond a router has no fallback route, so its machine could not answer.
            return RangeSet(CIDR.privateRanges).intersection(route.destination).flatMap {
                $0.subtracting(others.map { CIDR($0) })
            }
        }
    }

    /// Returns the controllers' addresses at which an answer would show that the default route leads through a shared network.
    func worthDialling(among controllers: [IPAddress]) -> [IPAddress] {
        guard self.facts.routes.contains(where: self.isPrivateDefault) else { return [] }
        return self.distant(among: controllers).filter { $0.isPrivate && !self.localAddresses.contains($0) }
    }

    /// The controllers that no specific private route leads to, and that have not answered over the default route.
    private func distant(among controllers: [IPAddress]) -> [IPAddress] {
        let near = RangeSet(ClearPath.of(self.facts.specificRoutes, to: self.privateParts).flatMap(\.destinations))
        let answered: [IPAddress] = self.input.learned.neighbours + self.input.assignment.inIPv6(self.input.learned.neighbours)
        return controllers.filter { !near.contains($0) && !answered.contains($0) }
    }

    private func privateParts(ofSpecific route: HostFacts.OwnRoute) -> [CIDR] {
        self.isDeliberate(route) ? [route.destination] : RangeSet(CIDR.privateRanges).intersection(route.destination)
    }

    private func isPrivateDefault(_ route: HostFacts.OwnRoute) -> Bool {
        route.destination.isDefault && !route.isNull && route.interfaces.allSatisfy(self.hasPrivateAddress)
    }

    /// The private entries of `lan_hosts` to which a controller has no such way. It may have a virtual address itself, but its own
    /// pods' address in a wider entry is no way to the hosts there.
    var distantLANHosts: [CIDR] {
        let network = RangeSet(self.privateNetwork.flatMap(\.destinations))
        return self.assignment.lanHosts.map(\.range).filter { range in
            let isLocal: Bool = range == CIDR(range.network) && self.localAddresses.contains(range.network)
            return range.network.isPrivate && !network.overlaps(range) && !isLocal
        }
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
        self.facts.addresses(of: interface).contains { AddressFamily($0) == self.family && $0.isPrivateOrUniqueLocal }
    }
}
