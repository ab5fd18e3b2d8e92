import Addresses
import CNetlink
import Glibc
import Netlink
import Settings

/// The part of the node network that lives in the kernel: the device's address, routes, routing rules and the nftables table.
/// All of that outlasts the process. Every method blocks.
package struct NodeKernel: Sendable {
    private var installed: (ruleset: Ruleset, listing: Nftables.Listing)?
    /// How often the table was replaced, each time with new counters.
    private(set) var replacements: Int = 0

    /// Whether nftables has the statements for sockets. False in a process that may not change it.
    static let matchesSockets: Bool = Self.supports(.boundSocket)
    /// The same for the statement that looks up a route.
    static let matchesRoutes: Bool = Self.supports(.sourceRouted(by: "lo"))

    private static func supports(_ statement: Statement) -> Bool {
        let chain = Ruleset.Chain("input", .filter, .input, priority: 0, [[statement]])
        // The error is the answer.
        return (try? Nftables.check(Ruleset(table: "gotunnel_probe", chains: [chain]))) != nil
    }

    /// IPv6 ignores a route without a carrier only by a sysctl that netlink cannot set. A nexthop object has the same effect.
    private static let nextHop: UInt32 = 0x6774_0000

    /// Returns whether the table had to be replaced.
    @discardableResult
    mutating func enforce(_ ruleset: Ruleset) throws(KernelError) -> Bool {
        if let installed, installed.ruleset == ruleset, try Nftables.listing(of: ruleset) == installed.listing { return false }
        self.installed = (ruleset, try Nftables.install(ruleset))
        self.replacements += 1
        return true
    }

    /// Returns why IPv6 does not work, which must not keep IPv4 from working.
    static func route(_ state: KernelState, through interface: Interface) throws(KernelError) -> String? {
        try interface.bringUp(with: state.sysctls)
        let addresses: [IPAddress] = try MachineNetworks.readAddresses()
            .filter { $0.interface == interface.index && $0.subnet == CIDR($0.address) }.map(\.address)
        try Self.route(state.ipv4, through: interface, addresses: addresses)
        if let ipv6 = state.ipv6, interface.hasIPv6 {
            do {
                try Self.route(ipv6, through: interface, addresses: addresses)
                return nil
            } catch {
                return "\(error)"
            }
        }
        // The removals fail on a kernel without IPv6. No such failure may take IPv4 down, and the next change tries again.
        try? Self.set(routes: [], rules: [], .ipv6, state.ipv4.plan.tables.all)
        for stale in addresses where stale.isIPv6 { try? interface.change(RTM_DELADDR, stale) }
        guard state.input.assignment.isDualStack else { return nil }
        guard state.input.assignment.ipv6 != nil else {
            return "this machine's Node has no IPv6 InternalIP; start its kubelet with both addresses in --node-ip"
        }
        if interface.hasIPv6, KernelFeature.ipv6PolicyRouting.isMissing {
            return "the kernel lacks \(KernelFeature.ipv6PolicyRouting)"
        }
        return
            "IPv6 is disabled on \(state.input.isController ? "this controller" : "this machine"); see the sysctl disable_ipv6"
    }

    private static func route(
        _ family: KernelState.Family, through interface: Interface, addresses: [IPAddress]
    ) throws(KernelError) {
        let plan: NodePlan = family.plan
        let wanted: IPAddress? = plan.deviceAddress
        for stale in addresses where stale != wanted && AddressFamily(stale) == plan.family {
            try interface.change(RTM_DELADDR, stale)
        }
        if let wanted, !addresses.contains(wanted) { try interface.change(RTM_NEWADDR, wanted) }
        // Before Linux 5.3 it fails, and IPv6 has no fallback.
        let hasNextHop: Bool =
            plan.family == .ipv6 && plan.fallback != nil && (try? interface.addNextHop(id: Self.nextHop)) != nil
        var routes: [Route] = family.routing.routes
        for index in routes.indices where routes[index].interface == nil {
            if hasNextHop { routes[index].nextHop = Self.nextHop } else { routes[index].interface = interface.index }
        }
        try Self.set(routes: routes, rules: family.routing.rules, plan.family, plan.tables.all)
    }

    /// Makes the workers' ranges unreachable. The routes into the device replace these.
    static func closeRanges(of state: KernelState) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        for range in [state.ipv4, state.ipv6].flatMap({ $0?.list.ranges(.nodeCIDR) ?? [] }) {
            var route = Route(destination: range, table: Route.mainTable, metric: NodeRouteTables.metric)
            route.isUnreachable = true
            // The other errors mean that the machine has no IPv6.
            try socket.change(
                route.message(RTM_NEWROUTE, flags: NLM_F_CREATE | NLM_F_EXCL), to: "close \(range)", unless: EEXIST, EACCES,
                ENODEV, EOPNOTSUPP)
        }
    }

    static func refusedPorts() throws(KernelError) -> [TransportPort: Int] {
        var counts: [TransportPort: Int] = [:]
        for transport in NodeRules.refusedTransports {
            for (number, count) in try Nftables.portCounts(of: NodeRules.refusedPorts(transport), in: NodeRules.table) {
                counts[.init(transport: transport, number: number)] = count
            }
        }
        return counts
    }

    static func guardDrops() throws(KernelError) -> [GuardDrops.Key: Int] {
        var counts: [GuardDrops.Key: Int] = [:]
        for kind in NodeRules.Dropped.allCases {
            for family in AddressFamily.all(hasIPv6: true) {
                for (destination, count) in try Nftables.addressCounts(of: kind.set(family), in: NodeRules.table) {
                    counts[.init(destination: destination, kind: kind)] = count
                }
            }
        }
        return counts
    }

    static func outsideRefusals() throws(KernelError) -> [OutsideRefusals.Key: Int] {
        var counts: [OutsideRefusals.Key: Int] = [:]
        for kind in NodeRules.Refused.allCases {
            for family in AddressFamily.all(hasIPv6: true) {
                for (source, count) in try Nftables.addressCounts(of: kind.set(family), in: NodeRules.table) {
                    // nft(8) could not load a saved set of interfaces' names. The lookup fails if there is no route.
                    let wayBack: Route? = try? Route.lookUp(source, MachineSurvey.exemptFlow)
                    counts[.init(source: source, interface: wayBack?.interface, kind: kind)] = count
                }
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
        // The configuration may be gone, but the first rule for a destination is that for node_cidr, and names the second table.
        let rule = try RoutingRule.all(.ipv4).first {
            RulePriorities.isOwn($0, tables: 256...(.max - 1)) && $0.table != nil && $0.destination != nil
                && !RulePriorities.lastResort.contains($0.priority)
        }
        let tables: ClosedRange<UInt32> = (rule?.table.map(NodeRouteTables.init(allPorts:)) ?? .init(InterceptSettings())).all
        try Self.set(routes: [], rules: [], .ipv4, tables)
        // Fails on a kernel without IPv6.
        try? Self.set(routes: [], rules: [], .ipv6, tables)
        try Nftables.remove(table: NodeRules.table)
        try ShortcutKernel.replaceFilters(with: [])
        file?.remove()
    }

    /// A destination that moves to another table has its new route before the rules change, and its old one until they have.
    private static func set(
        routes wanted: [Route], rules: [RoutingRule], _ family: AddressFamily, _ tables: ClosedRange<UInt32>
    ) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        var found = Set<Route>()
        for table in [Route.mainTable] + Array(tables) {
            found.formUnion(try Route.all(in: table, family, where: NodeRouteTables.isOwn).map(\.asAdded))
        }
        for route in wanted where !found.contains(route) {
            try socket.change(
                route.message(RTM_NEWROUTE, flags: NLM_F_CREATE | NLM_F_REPLACE), to: "add a route to \(route.destination)")
        }
        let ownRules: [RoutingRule] = try RoutingRule.all(family).filter { rule in
            // The usual priorities may have rules for an earlier route_table.
            let usual = RulePriorities()
            let hasUsualPriority: Bool = rule.isProtected && [usual.exemptions, usual.lookups].contains(rule.priority)
            return hasUsualPriority || RulePriorities.isOwn(rule, tables: tables)
        }
        try RoutingRule.replace(ownRules, with: rules)
        // A route that was replaced is gone, and in IPv6 its deletion could match the new one.
        let places = Set(wanted.map(\.place))
        for route in found where !places.contains(route.place) {
            try socket.change(route.message(RTM_DELROUTE), to: "remove a route", unless: ESRCH, ENODEV, EINVAL)
        }
    }
}

extension Route {
    /// What a route has in common with the one that it replaces.
    fileprivate var place: Route { Route(destination: self.destination, table: self.table, metric: self.metric) }
}
