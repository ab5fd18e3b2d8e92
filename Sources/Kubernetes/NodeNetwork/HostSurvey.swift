import Addresses
import Netlink

/// Adds to a plan what it needs to know of this machine's interfaces, rules and routes. Every method blocks.
struct HostSurvey {
    /// Each table or address costs a request. A CNI such as AWS's has a rule for every pod.
    private static let limit: Int = 16
    /// DNS is exempt from the node network's rules, so it shows the route that the machine has by itself.
    private static let exemptFlow = Route.Flow(udpPort: NodePlan.dnsPort)

    private var plan: NodePlan
    private let device: UInt32?

    static func complete(_ plan: NodePlan, device: UInt32?) throws(KernelError) -> NodePlan {
        var survey = HostSurvey(plan: plan, device: device)
        for interface in try Interface.all() { survey.plan.interfaceNames[interface.index] = interface.name }
        let rules: [RoutingRule] = try RoutingRule.all(plan.family)
        survey.plan.priorities = RulePriorities(among: rules, table: UInt32(plan.intercept.routeTable))
        try survey.findOverlaySources(among: rules)
        try survey.readTables(of: rules)
        if plan.side != .server {
            survey.plan.rivalForLinkMark = LinkMark.rival(plan.intercept)?.priority
            survey.plan.hasRivalForMark = rules.contains { $0.isRival(for: plan.mark, plan.tables) }
            try survey.findOwnRoutes()
            try survey.findRoutesOverLANHosts(in: survey.tables(of: rules))
        }
        return survey.plan
    }

    private mutating func findOverlaySources(among rules: [RoutingRule]) throws(KernelError) {
        let bySource: [RoutingRule] = rules.filter { !$0.isProtected && !$0.isInverted && $0.mask == 0 && $0.source != nil }
        for rule in bySource.prefix(Self.limit) {
            guard let table = rule.table, table != Route.mainTable, let source = rule.source else { continue }
            if self.plan.leadsToNodes(try Route.all(in: table, self.plan.family)), !self.plan.overlaySources.contains(source) {
                self.plan.overlaySources.append(source)
            }
        }
    }

    /// Returns the main table, and those of other programs.
    private func tables(of rules: [RoutingRule]) -> [UInt32] {
        let others: Set<UInt32> = Set(rules.compactMap(\.table)).subtracting([Route.mainTable, Route.localTable])
        return [Route.mainTable] + others.filter { !self.plan.tables.all.contains($0) }.sorted().prefix(Self.limit)
    }

    private mutating func findRoutesOverLANHosts(in tables: [UInt32]) throws(KernelError) {
        let ranges: [CIDR] = self.plan.assignment.lanHosts.map(\.range)
        guard !ranges.isEmpty else { return }
        // The table of interception has routes of this daemon's own.
        for table in tables where table != UInt32(self.plan.intercept.routeTable) {
            let routes: [Route] = try Route.all(in: table, .ipv4) {
                $0.destination.length > 1 && ranges.contains(where: $0.destination.overlaps)
            }
            self.plan.routesOverLANHosts += routes.map(\.destination)
        }
    }

    private mutating func readTables(of rules: [RoutingRule]) throws(KernelError) {
        let ranges: [CIDR] = self.plan.assignment.ranges
        for table in self.tables(of: rules) {
            let routes: [Route] = try Route.all(in: table, self.plan.family) { route in
                route.destination.length <= 1 || ranges.contains { $0 != route.destination && $0.contains(route.destination) }
            }
            for route in routes where !NodePlan.isOwn(route) && route.exits.contains(where: self.leadsOutside) {
                if route.destination.length <= 1 {
                    self.plan.exits.formUnion(route.exits)
                } else if self.plan.routedNetworks.count < Self.limit, !self.plan.leadsToNodes([route]) {
                    self.plan.routedNetworks.append(route.destination)
                }
            }
        }
    }

    private func leadsOutside(_ interface: UInt32) -> Bool {
        interface != self.device && !PodInterfaces.includes(self.plan.interfaceNames[interface] ?? "")
    }

    private mutating func findOwnRoutes() throws(KernelError) {
        var linkRoutes: [Route] = []
        for link in self.plan.linkAddresses {
            if let route = try self.ownRoute(to: link, Self.exemptFlow) { linkRoutes.append(route) }
        }
        self.plan.exits.formUnion(linkRoutes.flatMap(\.exits))
        self.plan.isOnline = linkRoutes.isEmpty ? try self.mayLinkOtherwise() : true
        // The listeners' address stands for any on the internet.
        let anywhere: Route? = try self.lookUp(self.plan.family.listenerAddress, Route.Flow())
        self.plan.hasOwnDefaultRoute = anywhere.map { $0.destination.length <= 1 } ?? false
        self.plan.isDefaultRouteBlocked = try Route.isBlocked(self.plan.family.listenerAddress, Route.Flow())
        // An uplink that has an address of this family is only waiting for its route, which may come when no daemon runs.
        let awaitsRoute: Bool = self.plan.ownAddresses.contains {
            AddressFamily($0.address) == self.plan.family && self.plan.exits.contains($0.interface)
        }
        for host in self.plan.routedHosts {
            if let route = try self.ownRoute(to: host, Self.exemptFlow) {
                self.plan.ownRoutes[host] = route.destination.length
            } else if !awaitsRoute, try Route.isBlocked(host, Self.exemptFlow) {
                self.plan.blockedHosts.insert(host)
            }
        }
    }

    /// A server's name may not be resolved yet.
    private func mayLinkOtherwise() throws(KernelError) -> Bool {
        if case .worker(_, _, hasOtherWay: true) = self.plan.side, self.plan.lans != LANs() { return true }
        for family in AddressFamily.all(hasIPv6: true) where try self.ownRoute(to: family.listenerAddress, Route.Flow()) != nil {
            return true
        }
        return false
    }

    private func ownRoute(to address: IPAddress, _ flow: Route.Flow) throws(KernelError) -> Route? {
        if let route = try self.lookUp(address, flow) { return route }
        guard address.isIPv6 else { return nil }
        // IPv6 looks again with a source, so a machine may have routes only for its sources.
        for own in self.plan.lans.ipv6.prefix(Self.limit) {
            var sourced: Route.Flow = flow
            sourced.source = own.address
            if let route = try self.lookUp(address, sourced) { return route }
        }
        return nil
    }

    /// Nil also if the route leads into the device.
    private func lookUp(_ address: IPAddress, _ flow: Route.Flow) throws(KernelError) -> Route? {
        guard let route = try Route.lookUp(address, flow, showsEntry: true) else { return nil }
        return self.device != nil && route.interface == self.device ? nil : route
    }
}
