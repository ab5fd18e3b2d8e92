import Addresses
import AdminModel
import Netlink
import Settings
import Support

/// The hosts beside the controllers. A worker sends only their listed ports into the device, and only if it has no way of its own.
extension NodePlan {
    /// Each route of the machine's own splits a range, so an entry with more of them is left alone.
    private static let ownRouteLimit = 64

    /// A Node has a filter of its own, even if it lies in a listed range.
    var addressesOfNodes: [CIDR] { self.wholeRanges + self.assignment.hosts.map { CIDR($0) } }

    /// The entries of which some part goes through the tunnel.
    var carriedLANHosts: [LANHost] { self.assignment.lanHosts.filter { !self.carriedRanges(of: $0).isEmpty } }

    /// The carried entries that get routes of their own. An entry to which a default route would lead takes only the route of
    /// last resort instead. So a default route wins at once, even while no daemon runs.
    private var routedLANHosts: [LANHost] {
        self.carriedLANHosts.filter { self.side == .server || !self.isForDefaultRoute($0.range) }
    }

    /// The parts of those entries that this machine routes into the device or, on a controller, forwards to.
    var routedLANRanges: [CIDR] { self.routedLANHosts.flatMap(self.carriedRanges).withoutDuplicates() }

    /// `rp_filter` drops a reply to a pod unless it finds a route to the source. Behind `unreachable default` it finds one only by
    /// the reply's mark. A rule without a mark would also take connections that come in from a listed address.
    ///
    /// A rival's rule would send the marked replies out by an uplink, unencrypted.
    var marksLANReplies: Bool { self.isDefaultRouteBlocked && !self.hasRivalForMark && !self.routedLANHosts.isEmpty }

    private func carriedRanges(of entry: LANHost) -> [CIDR] {
        entry.range.subtracting(self.addressesOfNodes + self.keptRanges(of: entry))
    }

    /// Returns what stays as it was without the setting. The ranges may be wider than the entry.
    private func keptRanges(of entry: LANHost) -> [CIDR] {
        guard self.side != .server else { return [] }
        guard self.isRemote, self.isOnline else { return [entry.range] }
        if self.isForDefaultRoute(entry.range), self.hasOwnDefaultRoute || self.isDefaultRouteBlocked { return [entry.range] }
        var kept: [CIDR] = self.routesOverLANHosts + self.assignment.podRanges
        kept += self.host.ranges
        kept += self.linkAddresses.union(self.host.gateways).map { CIDR($0) }
        kept = kept.filter(entry.range.overlaps)
        return kept.count <= Self.ownRouteLimit ? kept : [entry.range]
    }

    /// As for Nodes, a default route is taken to lead to a private address only if the links go to the controllers' network.
    private func isForDefaultRoute(_ range: CIDR) -> Bool {
        guard range.network.isPrivate else { return true }
        return self.linkAddresses.contains { link in
            link.isPrivate
                && (self.assignment.hosts.contains(link) || self.assignment.lanHosts.contains { $0.range.contains(link) })
        }
    }

    /// They come behind the exemptions of the links' ports, so that a registry is reached at 443 although a link uses that port.
    /// No link's address is in their table.
    var lanHostRules: [RoutingRule] {
        let entries: [LANHost] = self.routedLANHosts
        guard self.isRemote, !entries.isEmpty else { return [] }
        let priority: UInt32 = self.priorities.end
        let action: RoutingRule.Action = .lookUp(table: self.tables.lanHosts)
        var rules: [RoutingRule] = [
            RoutingRule(priority: priority, action: action, source: CIDR(self.assignment.address)),
            RoutingRule(priority: priority, action: action, mark: self.mark, mask: ~Self.kubeProxyMark),
        ]
        // The machine's own connections get the node address from the start, and so need no NAT here. UDP is left to the
        // mark, because a reply has no source yet either, and would take these rules.
        for entry in entries {
            rules += Self.selectors(entry.ports.map { $0.first...$0.last }).map {
                RoutingRule(
                    priority: priority, action: action, source: CIDR(.any), destination: entry.range, transport: .tcp,
                    destinationPorts: $0)
            }
        }
        return rules.withoutDuplicates()
    }

    var lanHostRows: [RouteRow] {
        let gateway: RouteRow.Via = self.assignment.gateway.map { .gateway($0) } ?? .servers
        var rows: [RouteRow] = []
        for entry in self.assignment.lanHosts {
            let carried: [LANHost] = entry.subtracting(self.keptRanges(of: entry))
            let kept: [LANHost] = entry.subtracting(carried.map(\.range))
            rows += carried.map { RouteRow(destination: "\($0)", kind: .nodeNetwork, via: self.isRemote ? gateway : .lan) }
            rows += kept.map { RouteRow(destination: "\($0)", kind: .nodeNetwork, via: .ownRoute) }
        }
        return rows
    }
}
