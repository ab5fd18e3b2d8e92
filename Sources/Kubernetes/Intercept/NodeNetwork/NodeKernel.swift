import Addresses
import CNetlink
import Glibc
import Settings

/// The part of the node network that lives in the kernel: the device's address, routes, routing rules and the nftables table.
/// It all outlasts the process. Every method blocks.
package struct NodeKernel: Sendable {
    private var installed: (ruleset: Ruleset, listing: Nftables.Listing)?

    /// The filter comes first, so that no packet passes without it.
    mutating func enforce(_ ruleset: Ruleset) throws(InterceptError) {
        if let installed, installed.ruleset == ruleset, try Nftables.listing(of: ruleset) == installed.listing { return }
        try Nftables.install(ruleset)
        self.installed = (ruleset, try Nftables.listing(of: ruleset))
    }

    static func enforce(_ plan: NodePlan, on interface: Interface, addresses: [IPAddress]) throws(InterceptError) {
        // Replies can come by another path than their requests. Without a fallback, packets must not leak to the default route.
        try interface.bringUp(with: [.reversePathFilter: 2, .ignoreRoutesWithLinkDown: plan.fallback == nil ? 0 : 1])
        for stale in addresses where stale != plan.assignment.address { try interface.change(RTM_DELADDR, stale) }
        if !addresses.contains(plan.assignment.address) { try interface.change(RTM_NEWADDR, plan.assignment.address) }
        // The exemptions of the links come before the routes that would capture them.
        try Self.set(plan.rules)
        try Self.set(plan.routes(through: interface.index), plan.intercept)
    }

    /// Removes everything, the device too.
    package static func remove(_ file: NodeAssignmentFile) throws(InterceptError) {
        try Interface.named(NodeNetworkSettings.interface)?.delete()
        try Self.set([RoutingRule]())
        try Self.set([Route](), InterceptSettings())
        try Nftables.remove(table: NodeRules.table)
        file.remove()
    }

    private static func set(_ wanted: [RoutingRule]) throws(InterceptError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        let found = try RoutingRule.all(.ipv4).filter {
            $0.isProtected && (NodePlan.exemptionPriority...NodePlan.endPriority).contains($0.priority)
        }
        for rule in found where !wanted.contains(rule) {
            try socket.change(rule.message(RTM_DELRULE), to: "remove a routing rule", unless: ENOENT)
        }
        // Not exclusively: the kernel takes a rule for a duplicate of any that has more selectors.
        for rule in wanted where !found.contains(rule) {
            try socket.change(rule.message(RTM_NEWRULE, flags: NLM_F_CREATE), to: "add a routing rule")
        }
    }

    private static func set(_ wanted: [Route], _ intercept: InterceptSettings) throws(InterceptError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        var found = Set<Route>()
        for table in [Route.mainTable, NodePlan.table(intercept)] {
            found.formUnion(try Route.all(in: table, .ipv4) { [NodePlan.metric, NodePlan.fallbackMetric].contains($0.metric) })
        }
        for route in wanted where !found.contains(route) {
            try socket.change(
                route.message(RTM_NEWROUTE, flags: NLM_F_CREATE | NLM_F_REPLACE), to: "add a route to \(route.destination)")
        }
        // One that was replaced no longer matches.
        for route in found.subtracting(wanted) {
            try socket.change(route.message(RTM_DELROUTE), to: "remove a route", unless: ESRCH, ENODEV, EINVAL)
        }
    }
}
