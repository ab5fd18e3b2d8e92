import Addresses
import Netlink
import Settings
import Support
import TunnelWire

/// The routes and routing rules of one address family. Pure.
struct RoutingPlan: Sendable {
    /// One without an interface leads into the device.
    let routes: [Route]
    /// Rules of one priority apply in this order.
    let rules: [RoutingRule]

    init(_ plan: NodePlan, _ list: TunnelList) {
        let tables: [UInt32: [CIDR]] = Self.destinations(plan, list)
        self.routes =
            Self.routes(to: tables, plan) + Self.routesWithDefaultSource(plan, list) + plan.aliasRoutes + plan.answerRoutes
        self.rules = RuleList(plan: plan, list: list, destinations: tables).all.map { original in
            var rule: RoutingRule = original
            rule.family = plan.family
            return rule
        }
    }

    /// By table, without the empty ones.
    private static func destinations(_ plan: NodePlan, _ list: TunnelList) -> [UInt32: [CIDR]] {
        let lanHosts: [CIDR] = list.entries.filter { $0.lanHost != nil }.flatMap(\.ranges)
        let announced: [CIDR] = list.announced.keys.map { CIDR($0) }.sorted(by: CIDR.precedes)
        let tables: [UInt32: [CIDR]] = [
            // Routing daemons and operators look for node_cidr here.
            Route.mainTable: list.ranges(.nodeCIDR),
            plan.tables.allPorts: list.ranges(.nodeCIDR) + list.ranges(.wholeNodes),
            plan.tables.admittedPorts: list.ways.partial.map { CIDR($0) } + list.ranges(.trial),
            plan.tables.listedPorts: (list.ranges(.routers) + lanHosts + announced + plan.rangesClosedToPods)
                .withoutDuplicates(),
            plan.tables.lastResort: plan.needsLastResort ? [plan.family.everything] : [],
        ]
        return tables.filter { !$0.value.isEmpty }
    }

    private static func routes(to tables: [UInt32: [CIDR]], _ plan: NodePlan) -> [Route] {
        let source: IPAddress = plan.source
        func route(to destination: CIDR, in table: UInt32) -> Route {
            Route(destination: destination, table: table, metric: NodeRouteTables.metric, source: source)
        }
        let all: [Route] = tables.sorted { $0.key < $1.key }.flatMap { table, ranges in ranges.map { route(to: $0, in: table) } }
        guard let controller = plan.fallback else { return all }
        let fallbacks: [Route] = all.map {
            Route(
                destination: $0.destination, table: $0.table, metric: NodeRouteTables.fallbackMetric,
                interface: controller.interface,
                gateways: [controller.address], source: source)
        }
        guard case .inUse(let peers) = plan.input.fallback else { return all + fallbacks }
        let workers = RangeSet(all.map(\.destination))
        let addresses: [IPAddress] = peers.map { plan.family == .ipv4 ? $0.ip : $0.uniqueLocal.ip }.filter(workers.contains)
        return addresses.map { route(to: CIDR($0), in: plan.tables.allPorts) } + fallbacks
    }

    /// See `RuleList.datagrams` and `RuleList.clusterIPs`.
    private static func routesWithDefaultSource(_ plan: NodePlan, _ list: TunnelList) -> [Route] {
        let lanHosts: [CIDR] = plan.datagramSource == nil ? [] : list.carriedLANHosts.flatMap(\.entry.ranges)
        // The default route may come before the daemon has seen it, as at boot.
        let source: IPAddress = plan.datagramSource ?? plan.source
        return (lanHosts + plan.closedClusterIPs.map { CIDR($0) }).withoutDuplicates().map {
            Route(destination: $0, table: plan.tables.datagrams, metric: NodeRouteTables.metric, source: source)
        }
    }

    /// Asks the kernel where it really sends an overlay's packets, which other programs' rules can change.
    /// - Returns: the ranges and Nodes whose packets do not enter the device, each with the reason.
    static func misrouted(
        _ family: KernelState.Family, device: UInt32, lookUp: (IPAddress, Route.Flow) -> Route?
    ) -> [CIDR: String] {
        let plan: NodePlan = family.plan
        let flows: [Route.Flow] = [nil, plan.source].map { .init(source: $0, udpPort: AdmittedTraffic.overlayPorts[0]) }
        // The kernel notices a new carrier only after a moment.
        let fallback: [IPAddress]? = plan.fallback.map { [$0.address] }
        var reasons: [CIDR: String] = [:]
        for range in family.list.ranges(.nodeCIDR) + family.list.ranges(.allNodes) where range.network != plan.assignment.address
        {
            for route in flows.map({ lookUp(range.network, $0) }) where route?.interface != device {
                if let route, route.gateways == fallback { continue }
                let way: String? = route.map {
                    "by \(plan.facts.interfaceNames[$0.interface ?? 0] ?? "another interface") (table \($0.table))"
                }
                reasons[range] =
                    "the kernel sends it \(way ?? "nowhere") instead of into \(NodeNetworkSettings.interface); "
                    + "see ip rule, and give the other program's rule a priority above 93"
            }
        }
        return reasons
    }
}
