import Addresses
import Netlink

/// What a worker needs if it has no default route of this family. A program's connection to a Service must find some route before
/// kube-proxy can rewrite its destination.
///
/// These rules come behind all others, and their route has a table of its own. So they take only packets for which the machine has
/// no route at that moment, even if no daemon runs, and no program that looks for a default route finds this one.
extension NodePlan {
    /// While the uplink is down, programs must see that they have no route. A socket would keep the node address as its source.
    var needsLastResort: Bool { self.isRemote && self.isOnline && !self.hasOwnDefaultRoute }

    var lastResortRules: [RoutingRule] {
        guard self.needsLastResort else { return [] }
        let first: UInt32 = RulePriorities.lastResort.lowerBound
        let links = RoutingRule(priority: first, action: .unreachable, mark: LinkMark.value(self.intercept), mask: .max)
        let hosts = RoutingRule(priority: first + 1, action: .lookUp(table: self.tables.full))
        // If IPv6 finds no route, it chooses a source and looks again. Only then do a machine's rules for its sources apply, so
        // these must not match earlier.
        let sources: [CIDR] = self.family == .ipv4 ? [CIDR(.any), CIDR(self.assignment.address)] : Self.ipv6Halves
        let services: [RoutingRule] = sources.map {
            RoutingRule(priority: first + 2, action: .lookUp(table: self.tables.lastResort), source: $0, isForOwnPackets: true)
        }
        return [links, hosts] + services
    }
}
