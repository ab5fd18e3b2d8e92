import Addresses
import CNetlink
import Glibc
import Netlink
import Settings

/// The part of the node network that lives in the kernel: the device's address, routes, routing rules and the nftables table.
/// It all outlasts the process. Every method blocks.
package struct NodeKernel: Sendable {
    private var installed: (ruleset: Ruleset, listing: Nftables.Listing)?

    /// Whether nftables has the statements for sockets. False in a process that may not change it.
    static let matchesSockets: Bool = {
        let chain = Ruleset.Chain("input", .filter, .input, priority: 0, [[.boundSocket]])
        // The error is the answer.
        return (try? Nftables.install(Ruleset(table: "gotunnel_probe", chains: [chain]), isDryRun: true)) != nil
    }()

    /// The filter comes first, so that no packet passes without it.
    mutating func enforce(_ ruleset: Ruleset) throws(KernelError) {
        if let installed, installed.ruleset == ruleset, try Nftables.listing(of: ruleset) == installed.listing { return }
        try Nftables.install(ruleset)
        self.installed = (ruleset, try Nftables.listing(of: ruleset))
    }

    static func enforce(_ plan: NodePlan, on interface: Interface, addresses: [IPAddress]) throws(KernelError) {
        // Replies can come by another path than their requests. Without a fallback, packets must not leak to the default route.
        try interface.bringUp(with: [
            .reversePathFilter: 2,
            .ignoreRoutesWithLinkDown: plan.fallback == nil ? 0 : 1,
            .sourceValidMark: plan.marksLANReplies ? 1 : 0,
        ])
        try Self.route(plan, through: interface, addresses: addresses)
    }

    /// Returns why IPv6 does not work, which must not keep IPv4 from working.
    /// - Parameter plan: nil removes what there is.
    static func enforce(
        ipv6 plan: NodePlan?, on interface: Interface, addresses: [IPAddress], _ tables: ClosedRange<UInt32>
    ) -> String? {
        var problem: String?
        if let plan, !interface.hasIPv6 {
            problem =
                "IPv6 is disabled on \(plan.side == .server ? "this controller" : "this machine"); see the sysctl disable_ipv6"
        } else if let plan {
            do {
                try Self.route(plan, through: interface, addresses: addresses)
                return nil
            } catch {
                return "\(error)"
            }
        }
        // These fail on a kernel without IPv6. No such failure may take IPv4 down, and the next change tries again.
        try? Self.removeRouting(.ipv6, tables)
        for stale in addresses where stale.isIPv6 { try? interface.change(RTM_DELADDR, stale) }
        return problem
    }

    private static func route(_ plan: NodePlan, through interface: Interface, addresses: [IPAddress]) throws(KernelError) {
        let wanted: IPAddress? = plan.deviceAddress
        let tables: ClosedRange<UInt32> = plan.tables.all
        for stale in addresses where stale != wanted && AddressFamily(stale) == plan.family {
            try interface.change(RTM_DELADDR, stale)
        }
        if let wanted, !addresses.contains(wanted) { try interface.change(RTM_NEWADDR, wanted) }
        // The exemptions of the links come before the routes that would capture them.
        let (first, last): ([RoutingRule], [RoutingRule]) = plan.routingRules
        try Self.set(first, then: last, plan.family, tables)
        // Before Linux 5.3 it fails, and IPv6 has no fallback.
        let hasNextHop: Bool =
            plan.family == .ipv6 && plan.fallback != nil && (try? interface.addNextHop(id: NodePlan.nextHop)) != nil
        try Self.set(plan.routes(through: interface.index, nextHop: hasNextHop ? NodePlan.nextHop : nil), plan.family, tables)
    }

    private static func removeRouting(_ family: AddressFamily, _ tables: ClosedRange<UInt32>) throws(KernelError) {
        try Self.set([Route](), family, tables)
        try Self.set([RoutingRule](), family, tables)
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
    package static var isAbandoned: Bool {
        guard let device = try? Interface.named(NodeNetworkSettings.interface) else { return false }
        return !device.hasCarrier
    }

    /// Removes everything, the device too.
    package static func remove(_ file: NodeAssignmentFile?) throws(KernelError) {
        try Interface.named(NodeNetworkSettings.interface)?.delete()
        // The configuration may be gone, but the rule for node_cidr still names the second table.
        let rule = try RoutingRule.all(.ipv4).first {
            RulePriorities.isOwn($0, tables: 256...(.max - 1)) && $0.table != nil && $0.destination != nil
                && !RulePriorities.lastResort.contains($0.priority)
        }
        let tables: ClosedRange<UInt32> = (rule?.table.map(NodeRouteTables.init(full:)) ?? .init(InterceptSettings())).all
        try Self.removeRouting(.ipv4, tables)
        // It fails on a kernel without IPv6.
        try? Self.removeRouting(.ipv6, tables)
        try Nftables.remove(table: NodeRules.table)
        file?.remove()
    }

    /// - Parameter last: further rules of one priority, which must follow all others of it.
    private static func set(
        _ first: [RoutingRule], then last: [RoutingRule] = [], _ family: AddressFamily, _ tables: ClosedRange<UInt32>
    ) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        // At the usual priority, also those for an earlier route_table.
        let found = try RoutingRule.all(family).filter {
            RulePriorities.isOwn($0, tables: tables) || $0.isProtected && $0.priority == RulePriorities().lookups
        }
        func remove(_ rules: [RoutingRule]) throws(KernelError) {
            // Lookups go before their exemptions, and in the kernel's order: it deletes the first rule that has these selectors.
            for rule in rules.filter({ $0.table != nil }) + rules.filter({ $0.table == nil }) {
                try socket.change(rule.message(RTM_DELRULE), to: "remove a routing rule", unless: ENOENT)
            }
        }
        var present = Set(found)
        // Rules of one priority apply in the order in which they were added.
        let ordered: [RoutingRule] = found.filter { $0.priority == last.first?.priority }
        let others: [RoutingRule] = ordered.filter { !first.contains($0) }
        let lacksEarlier: Bool = first.contains { $0.priority == last.first?.priority && !present.contains($0) }
        if lacksEarlier || others != last || !ordered.suffix(last.count).elementsEqual(last) {
            try remove(others)
            present.subtract(others)
        }
        let wanted: [RoutingRule] = first + last
        // Not exclusively: the kernel takes a rule for a duplicate of any that has more selectors.
        for rule in wanted where !present.contains(rule) {
            try socket.change(rule.message(RTM_NEWRULE, flags: NLM_F_CREATE), to: "add a routing rule")
        }
        // Afterwards, so that rules that move are never missing.
        try remove(found.filter(present.subtracting(wanted).contains))
    }

    private static func set(_ wanted: [Route], _ family: AddressFamily, _ tables: ClosedRange<UInt32>) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        var found = Set<Route>()
        for table in [Route.mainTable] + Array(tables) {
            let own: [Route] = try Route.all(in: table, family, where: NodePlan.isOwn)
            found.formUnion(own.map(\.asAdded))
        }
        for route in wanted where !found.contains(route) {
            try socket.change(
                route.message(RTM_NEWROUTE, flags: NLM_F_CREATE | NLM_F_REPLACE), to: "add a route to \(route.destination)")
        }
        // One that was replaced is gone, and in IPv6 its deletion could match the new one.
        for route in found.subtracting(wanted)
        where !wanted.contains(where: { ($0.destination, $0.table, $0.metric) == (route.destination, route.table, route.metric) })
        {
            try socket.change(route.message(RTM_DELROUTE), to: "remove a route", unless: ESRCH, ENODEV, EINVAL)
        }
    }
}
