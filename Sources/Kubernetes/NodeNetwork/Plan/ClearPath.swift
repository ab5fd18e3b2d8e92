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
    fileprivate static func of(
        _ routes: [MachineFacts.OwnRoute], to destinations: (MachineFacts.OwnRoute) -> [CIDR]
    ) -> [ClearPath] {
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
    func clearPaths(_ facts: MachineFacts) -> [ClearPath] {
        let kept = RangeSet(self.entries.flatMap(\.keptRanges))
        return ClearPath.of(facts.specificRoutes) { kept.intersection($0.destination) }
    }
}

extension NodePlan {
    /// On a controller: a guess at its own network, in which it may pass the workers' packets on to Nodes and LAN hosts
    /// unencrypted.
    ///
    /// Specific routes count as `privateParts` says. The default route counts, for private addresses, only if all controllers
    /// share a network. Suppose that c1 is at home and c2 in an office with the LAN host 10.0.0.50: c1's default route would take
    /// that address to the provider, unencrypted.
    ///
    /// If the guess is too narrow, the guard drops the packets, `gotunnelctl routes` names the address, and a route such as
    /// `10.0.0.0/16 via 10.0.1.1` mends it. If it is too wide, as for a lone controller at home with that LAN host, the packets
    /// reach its router unencrypted.
    var privateNetwork: [ClearPath] {
        let others: [IPAddress] = self.assignment.controllers.filter { !self.localAddresses.contains($0) }
        // k3s may list a cloud controller at its public address too, which says nothing of its site.
        let peerAliases: [IPAddress] = self.assignment.controller?.peerAliases ?? []
        let hasOneSite: Bool = self.distant(among: others).allSatisfy(peerAliases.contains)
        let aliases: [ClearPath] = self.aliasRoutes.compactMap { route in
            self.facts.interfaceNames[route.interface ?? 0].map {
                ClearPath(interface: $0, destinations: [route.destination], gateways: route.gateways)
            }
        }
        return aliases
            + ClearPath.of(self.facts.routes) { route in
                guard route.destination.isDefault else { return self.privateParts(ofSpecific: route) }
                guard hasOneSite, self.isPrivateDefault(route) else { return [] }
                // The other controllers are left out. Packets for one come this way when its server is stopped, and beyond a router
                // it has no fallback route by which to answer the worker.
                return RangeSet(CIDR.privateRanges).intersection(route.destination).flatMap {
                    $0.subtracting(others.map { CIDR($0) })
                }
            }
    }

    /// The part of `privateNetwork` that does not depend on the default route.
    var routedNetwork: [ClearPath] { ClearPath.of(self.facts.specificRoutes, to: self.privateParts) }

    /// Returns the controllers' addresses to dial in order to learn whether the default route leads through a shared network.
    ///
    /// In a cloud, only the default route may lead from 10.128.0.11/32 to the controller 10.128.0.12, just as from a controller
    /// at home. An answer of the cluster's apiserver at that address tells the two cases apart.
    func worthDialling(among controllers: [IPAddress]) -> [IPAddress] {
        guard self.facts.routes.contains(where: self.isPrivateDefault) else { return [] }
        return self.distant(among: controllers).filter { $0.isPrivate && !self.localAddresses.contains($0) }
    }

    /// The controllers that no specific private route leads to, and that have not answered over the default route.
    private func distant(among controllers: [IPAddress]) -> [IPAddress] {
        let near = RangeSet(self.routedNetwork.flatMap(\.destinations))
        let answered: [IPAddress] = self.input.learned.neighbours + self.input.assignment.inIPv6(self.input.learned.neighbours)
        return controllers.filter { !near.contains($0) && !answered.contains($0) }
    }

    /// What a specific route adds to the controller's network: its whole destination if it `isDeliberate`, else the private part.
    private func privateParts(ofSpecific route: MachineFacts.OwnRoute) -> [CIDR] {
        self.isDeliberate(route) ? [route.destination] : RangeSet(CIDR.privateRanges).intersection(route.destination)
    }

    /// Whether it is a default route that may lead into a private network: by an interface at 10.0.1.5, but not by one that has
    /// only 203.0.113.11.
    private func isPrivateDefault(_ route: MachineFacts.OwnRoute) -> Bool {
        route.destination.isDefault && !route.isNull && route.interfaces.allSatisfy(self.hasPrivateAddress)
    }

    /// The private entries of `lan_hosts` that lie wholly outside `privateNetwork`, so that this controller forwards nothing to
    /// them.
    ///
    /// An entry for a single address that the controller has itself, such as the virtual address 10.0.0.100, is not distant. A
    /// wider entry needs a route: having 10.42.0.1 on the pods' bridge is no way to the LAN hosts in 10.42.0.0/16.
    var distantLANHosts: [CIDR] {
        let network = RangeSet(self.privateNetwork.flatMap(\.destinations))
        return self.assignment.lanHosts.map(\.range).filter { range in
            let isLocal: Bool = range == CIDR(range.network) && self.localAddresses.contains(range.network)
            return range.network.isPrivate && !network.overlaps(range) && !isLocal
        }
    }

    /// Guesses whether a route stays in the controller's own network even if its destination is public.
    ///
    /// That holds for a connected subnet, such as `203.0.113.0/24 dev eth0` at 203.0.113.11/24, and for a route to a single
    /// machine, which the operator has presumably made. A wider route without a gateway does not count, because it may lead to a
    /// provider, as `198.51.100.0/24 dev ppp0` does. If the subnet is in fact shared with a hoster's other customers, the
    /// workers' packets for a Node there cross it unencrypted.
    private func isDeliberate(_ route: MachineFacts.OwnRoute) -> Bool {
        guard route.destination != CIDR(route.destination.network) else { return true }
        // An address from DHCPv6 is a /128, so only the route shows its subnet.
        let isIPv6Link: Bool = self.family == .ipv6 && route.destination.length >= 64
        let isOwnSubnet: Bool = self.facts.networks.addresses.contains { $0.subnet.contains(route.destination) }
        return route.gateways.isEmpty && (isIPv6Link || isOwnSubnet)
    }

    private func hasPrivateAddress(_ interface: String) -> Bool {
        self.facts.addresses(of: interface).contains { AddressFamily($0) == self.family && $0.isPrivateOrUniqueLocal }
    }
}
