import Addresses
import CNetlink
import Glibc
import Netlink
import Settings

/// The part of the node network that lives in the kernel: the device's address, routes, routing rules and the nftables table.
/// It all outlasts the process. Every method blocks.
package struct NodeKernel: Sendable {
    private var installed: (ruleset: Ruleset, listing: Nftables.Listing)?

    /// Each costs a request. A CNI such as AWS's has one for every pod.
    private static let sourceRuleLimit: Int = 16

    /// The filter comes first, so that no packet passes without it.
    mutating func enforce(_ ruleset: Ruleset) throws(KernelError) {
        if let installed, installed.ruleset == ruleset, try Nftables.listing(of: ruleset) == installed.listing { return }
        try Nftables.install(ruleset)
        self.installed = (ruleset, try Nftables.listing(of: ruleset))
    }

    static func enforce(_ plan: NodePlan, on interface: Interface, addresses: [IPAddress]) throws(KernelError) {
        // Replies can come by another path than their requests. Without a fallback, packets must not leak to the default route.
        try interface.bringUp(with: [.reversePathFilter: 2, .ignoreRoutesWithLinkDown: plan.fallback == nil ? 0 : 1])
        let wanted: IPAddress? = plan.deviceAddress
        for stale in addresses where stale != wanted && stale != plan.uniqueLocalAddress {
            try interface.change(RTM_DELADDR, stale)
        }
        if let wanted, !addresses.contains(wanted) { try interface.change(RTM_NEWADDR, wanted) }
        // It fails where IPv6 is disabled, and IPv4 works without it.
        if let address = plan.uniqueLocalAddress, !addresses.contains(address) { try? interface.change(RTM_NEWADDR, address) }
        // The exemptions of the links come before the routes that would capture them.
        try Self.set(plan.rules, then: plan.finalRules, NodePlan.tables(plan.intercept))
        try Self.set(plan.routes(through: interface.index), NodePlan.tables(plan.intercept))
    }

    /// Adds what the plan needs to know of this machine's interfaces, rules and routes.
    static func survey(for plan: inout NodePlan, device: UInt32?) throws(KernelError) {
        for interface in try Interface.all() { plan.interfaceNames[interface.index] = interface.name }
        let rules: [RoutingRule] = try RoutingRule.all(.ipv4)
        plan.priorities = RulePriorities(among: rules, table: UInt32(plan.intercept.routeTable))
        for rule in rules.filter({ !$0.isProtected && !$0.isInverted && $0.mask == 0 && $0.source != nil }).prefix(
            Self.sourceRuleLimit)
        {
            guard let table = rule.table, table != Route.mainTable, let source = rule.source else { continue }
            if plan.leadsToNodes(try Route.all(in: table, .ipv4)), !plan.overlaySources.contains(source) {
                plan.overlaySources.append(source)
            }
        }
        for host in plan.routedHosts {
            // DNS is exempt, so it shows the route that the machine has by itself.
            let route = try Route.lookUp(host, .init(udpPort: NodePlan.dnsPort), showsEntry: true)
            if device == nil || route?.interface != device { plan.ownRoutes[host] = route?.destination.length }
        }
    }

    static func refusedPorts() throws(KernelError) -> [TransportPort: Int] {
        var counts: [TransportPort: Int] = [:]
        for transport in NodeRules.refusedTransports {
            for (number, count) in try Nftables.counts(of: NodeRules.refusedPorts(transport), in: NodeRules.table) {
                counts[.init(transport: transport, number: number)] = count
            }
        }
        return counts
    }

    /// Whether the device exists, and no process has it open.
    package static var isAbandoned: Bool { (try? Interface.named(NodeNetworkSettings.interface))?.hasCarrier == false }

    /// Removes everything, the device too.
    package static func remove(_ file: NodeAssignmentFile?) throws(KernelError) {
        try Interface.named(NodeNetworkSettings.interface)?.delete()
        // The configuration may be gone, but the rule for node_cidr still names the second table.
        let rule = try RoutingRule.all(.ipv4).first {
            RulePriorities.isOwn($0, tables: 256 ... .max) && $0.table != nil && $0.destination != nil
        }
        let tables: ClosedRange<UInt32> = rule?.table.map { ($0 - 1)...$0 } ?? NodePlan.tables(InterceptSettings())
        try Self.set([Route](), tables)
        try Self.set([RoutingRule](), tables)
        try Nftables.remove(table: NodeRules.table)
        file?.remove()
    }

    /// - Parameter last: further rules of one priority, which must follow all others of it.
    private static func set(
        _ first: [RoutingRule], then last: [RoutingRule] = [], _ tables: ClosedRange<UInt32>
    ) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        // At the usual priority, also those for an earlier route_table.
        let found = try RoutingRule.all(.ipv4).filter {
            RulePriorities.isOwn($0, tables: tables) || $0.isProtected && $0.priority == RulePriorities().lookups
        }
        var present = Set(found)
        // Rules of one priority apply in the order in which they were added.
        if !present.isSuperset(of: first)
            || !found.filter({ $0.priority == last.first?.priority }).suffix(last.count).elementsEqual(last)
        {
            for rule in last.reversed() where present.remove(rule) != nil {
                try socket.change(rule.message(RTM_DELRULE), to: "remove a routing rule", unless: ENOENT)
            }
        }
        let wanted: [RoutingRule] = first + last
        let stale = present.subtracting(wanted)
        // Not exclusively: the kernel takes a rule for a duplicate of any that has more selectors.
        for rule in wanted where !present.contains(rule) {
            try socket.change(rule.message(RTM_NEWRULE, flags: NLM_F_CREATE), to: "add a routing rule")
        }
        // Afterwards, so that rules that move are never missing; and the lookups go before their exemptions.
        for rule in stale.filter({ $0.table != nil })
            + stale.filter({ $0.table == nil }).sorted(by: { $0.priority < $1.priority })
        {
            try socket.change(rule.message(RTM_DELRULE), to: "remove a routing rule", unless: ENOENT)
        }
    }

    private static func set(_ wanted: [Route], _ tables: ClosedRange<UInt32>) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        var found = Set<Route>()
        for table in [Route.mainTable] + Array(tables) {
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
