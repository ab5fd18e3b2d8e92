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

    /// The parts of `lan_hosts` that this machine routes into the device or, on a controller, forwards to.
    var carriedLANRanges: [CIDR] { self.routedLANHosts.flatMap(self.carriedRanges).withoutDuplicates() }

    var carriedLANHosts: [LANHost] { self.assignment.lanHosts.filter { !self.carriedRanges(of: $0).isEmpty } }

    /// The others take only the route of last resort, so that a default route gets them back even if it comes while no daemon runs.
    private var routedLANHosts: [LANHost] {
        self.carriedLANHosts.filter { self.side == .server || !self.isForDefaultRoute($0.range) }
    }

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
        for entry in entries {
            rules += Self.selectors(entry.ports.map { $0.first...$0.last }).map { self.rule(to: entry.range, ports: $0) }
        }
        return rules.withoutDuplicates()
    }

    /// The machine's own connections get the node address from the start, and so need no NAT here.
    private func rule(to range: CIDR, ports: ClosedRange<Int>) -> RoutingRule {
        var rule = RoutingRule(
            priority: self.priorities.end, action: .lookUp(table: self.tables.lanHosts), destination: range,
            destinationPorts: ports)
        // No packet has another way there, and the lookup of `rp_filter` would end before the rule of last resort.
        if self.isDefaultRouteBlocked { return rule }
        rule.source = CIDR(.any)
        // UDP is left to the mark, because a reply has no source yet either, and would take this rule.
        rule.transport = .tcp
        return rule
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
