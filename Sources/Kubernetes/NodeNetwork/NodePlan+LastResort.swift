import Addresses
import Netlink
import Settings
import Support

/// What a worker needs if it has no default route of this family. A program's connection to a Service must find some route before
/// kube-proxy can rewrite its destination.
///
/// These rules come behind all others, and their route has a table of its own. So they take only packets for which the machine has
/// no route at that moment, even if no daemon runs, and no program that looks for a default route finds this one.
extension NodePlan {
    /// Calico's pods find 169.254.1.1 by proxy ARP, for which the machine needs some route there.
    private static let calicosGateway = IPAddress(ipv4: 0xA9FE_0101)

    /// While the uplink is down, programs must see that they have no route. A socket would keep the node address as its source.
    var needsLastResort: Bool { self.isRemote && self.isOnline && !self.hasOwnDefaultRoute }

    var lastResortRules: [RoutingRule] {
        guard self.needsLastResort else { return [] }
        let first: UInt32 = RulePriorities.lastResort.lowerBound
        let links = RoutingRule(priority: first, action: .unreachable, mark: LinkMark.value(self.intercept), mask: .max)
        // If IPv6 finds no route, it chooses a source and looks again. Only then do a machine's rules for its sources apply, so
        // these must not match earlier.
        let sources: [CIDR?] = self.family == .ipv4 ? [nil] : Self.ipv6Halves
        let anywhere = RoutingRule.Action.lookUp(table: self.tables.lastResort)
        var rules: [RoutingRule] = [links]
        for source in sources {
            rules.append(RoutingRule(priority: first + 1, action: .lookUp(table: self.tables.full), source: source))
            rules.append(RoutingRule(priority: first + 2, action: anywhere, source: source, isForOwnPackets: true))
        }
        if self.family == .ipv4 {
            // Even where a mark takes a pod's packets to `lan_hosts`, `rp_filter` wants a route to the source of the replies.
            let forPods: [CIDR] = [CIDR(Self.calicosGateway)] + self.carriedLANHosts.map(\.range)
            rules += forPods.withoutDuplicates().map { RoutingRule(priority: first + 2, action: anywhere, destination: $0) }
        }
        return rules
    }
}
