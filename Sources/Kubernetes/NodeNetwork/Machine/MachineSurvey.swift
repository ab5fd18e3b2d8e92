import Addresses
import Netlink
import Support

/// Reads `MachineFacts` from the kernel. Every method blocks.
struct MachineSurvey {
    /// A machine's own DNS queries skip the node network's rules, so they show the route that it has by itself.
    static let exemptFlow = Route.Flow(udpPort: AdmittedTraffic.dnsPort)
    /// Each of the machine's IPv6 addresses costs a request.
    private static let sourceLimit: Int = 16
    private static let vpnKinds: Set<String> = ["tun", "wireguard", "amneziawg", "ovpn", "ovpn-dco", "xfrm", "vti"]

    private let input: NodeInput
    private let watchlist: Watchlist
    private let device: UInt32?
    private let interfaceNames: [UInt32: String]
    private let tunnelDevices: [MachineFacts.TunnelDevice]
    private let vpnDevices: Set<UInt32>
    private let containerBridges: [String]
    private let ciliumPodRanges: [CIDR]
    private let networks: MachineNetworks
    /// Other programs' routes that are on the watchlist, in all tables.
    private let routes: [Route]

    init(_ input: NodeInput, watching watchlist: Watchlist, device: UInt32?) throws(KernelError) {
        var networks: MachineNetworks = MachineNetworks(addresses: try MachineNetworks.readAddresses()).excluding(
            interface: device)
        let interfaces: [Interface] = try Interface.all()
        let cilium: UInt32? = interfaces.first { $0.name == KnownInterface.ciliumHost }?.index
        var routes: [Route] = []
        var ciliumPodRanges: [CIDR] = []
        for family in AddressFamily.all(hasIPv6: true) {
            try Route.forEach(family) { route in
                guard !NodeRouteTables.isOwn(route) else { return }
                if route.table == Route.mainTable { networks.add(route, device: device) }
                if networks.isRoute(route, aroundAddressOf: cilium) { ciliumPodRanges.append(route.destination) }
                let leadsElsewhere: Bool = route.isUnreachable || route.exits.contains { $0 != device }
                if leadsElsewhere, watchlist.includes(route) { routes.append(route) }
            }
        }
        self.input = input
        self.watchlist = watchlist
        self.device = device
        self.interfaceNames = Dictionary(interfaces.map { ($0.index, $0.name) }) { $1 }
        self.tunnelDevices = interfaces.compactMap(MachineFacts.TunnelDevice.init).sorted { $0.name < $1.name }
        self.vpnDevices = Set(interfaces.filter { Self.vpnKinds.contains($0.kind) }.map(\.index))
        self.containerBridges = Interface.containerBridges(among: interfaces).map(\.name)
            .filter { KnownInterface.named($0) == nil }.sorted()
        self.ciliumPodRanges = ciliumPodRanges
        self.networks = networks
        self.routes = routes
    }

    func facts(for assignment: NodeAssignment) throws(KernelError) -> MachineFacts {
        let family = AddressFamily(assignment.address)
        let rules: [RoutingRule] = try RoutingRule.all(family)
        let tables: Set<UInt32> = Set(rules.compactMap(\.table)).union([Route.mainTable])
        let routes: [Route] = self.routes.filter { AddressFamily($0.destination.network) == family && tables.contains($0.table) }
        var hasRouteToLink: Bool = false
        var linksByVPN: Bool = false
        var linksByDefaultRoute: [IPAddress: DefaultRouteEntry] = [:]
        for link in self.input.links.addresses {
            guard let route = try self.ownRoute(to: link, Self.exemptFlow) else { continue }
            hasRouteToLink = true
            if route.exits.contains(where: self.vpnDevices.contains) { linksByVPN = true }
            guard AddressFamily(link) == family, route.destination.isDefault else { continue }
            linksByDefaultRoute[link] = DefaultRouteEntry(
                table: route.table, length: route.destination.length, interfaces: Set(self.names(of: route.exits)),
                gateways: Set(route.gateways))
        }
        var inEffect: [MachineFacts.OwnRoute] = []
        for route in routes where try self.isInEffect(route) {
            inEffect.append(
                .init(destination: route.destination, interfaces: self.names(of: route.exits), gateways: route.gateways))
        }
        let defaultExits: [UInt32] = routes.filter(\.destination.isDefault).flatMap(\.exits)
        let isOnline: Bool = hasRouteToLink ? true : try self.mayLinkOtherwise()
        return MachineFacts(
            networks: self.networks, interfaceNames: self.interfaceNames,
            routerInterfaces: self.names(of: defaultExits + self.networks.interfacesWithGateway),
            tunnelDevices: self.tunnelDevices, containerBridges: self.containerBridges,
            ciliumPodRanges: self.ciliumPodRanges.filter { AddressFamily($0.network) == family },
            routes: inEffect.withoutDuplicates(),
            defaultRoute: try self.defaultRoute(family), defaultSource: try Route.lookUp(family.anyOnTheInternet)?.source,
            linksByDefaultRoute: linksByDefaultRoute, linksByVPN: linksByVPN,
            connectivity: isOnline ? .online : .neverOnline,
            otherRules: self.summary(of: rules, routes: routes, assignment))
    }

    private func names(of interfaces: [UInt32]) -> [String] { Set(interfaces.compactMap { self.interfaceNames[$0] }).sorted() }

    /// Whether packets really take the route. Its table may serve only some sources or marks, or come behind a VPN's default
    /// route, so the kernel is asked for one address that the route covers. If that lookup ends at a default route, the route
    /// does not count.
    private func isInEffect(_ route: Route) throws(KernelError) -> Bool {
        guard !route.destination.isDefault else { return true }
        if self.names(of: route.exits).contains(where: KnownInterface.leadsToPods) { return route.table == Route.mainTable }
        guard let sample = self.watchlist.ranges.intersection(route.destination).first,
            let taken = try self.ownRoute(to: sample.firstHost, Self.exemptFlow)
        else { return true }
        return !taken.destination.isDefault
    }

    private func summary(of rules: [RoutingRule], routes: [Route], _ assignment: NodeAssignment) -> MachineFacts.OtherRules {
        let nodes = RangeSet(assignment.ranges + (self.input.isWorker ? assignment.nonWorkers.map { CIDR($0) } : []))
        let byTable: [UInt32: [Route]] = Dictionary(grouping: routes, by: \.table)
        let overlays: [(source: CIDR, routes: [Route])] = rules.compactMap { rule in
            let isBySource: Bool = !rule.isProtected && !rule.isInverted && rule.mask == 0
            guard isBySource, let source = rule.source, let table = rule.table, table != Route.mainTable else { return nil }
            let routes: [Route] = byTable[table] ?? []
            return Self.isOverlay(routes.map(\.destination), among: nodes) ? (source, routes) : nil
        }
        let tables = NodeRouteTables(self.input.intercept)
        return MachineFacts.OtherRules(
            priorities: RulePriorities(among: rules, table: UInt32(self.input.intercept.routeTable)),
            overlaySources: overlays.map(\.source).withoutDuplicates(),
            overlayInterfaces: self.names(of: overlays.flatMap(\.routes).flatMap(\.exits)),
            rivalForLinkMark: self.input.isController ? nil : LinkMark.rival(self.input.intercept)?.priority,
            hasRivalForDeviceMark: rules.contains { $0.isRival(for: self.input.deviceMark, tables) })
    }

    /// Guesses whether a routing table with these destinations is a CNI's way to other Nodes: it has a route to a single Node,
    /// and no default route, which a VPN's or a second provider's table would have.
    ///
    /// kube-router has `from 10.42.1.0/24 lookup 77`, and there a route to the Node 10.0.0.11 by its IPIP device. The pods'
    /// replies must take that route, because in `gotunnel0` they would have a pod's address. If the table is another program's,
    /// that rule's sources skip the node network's routes to Nodes, and its interfaces may get the role `pods`.
    static func isOverlay(_ destinations: [CIDR], among nodes: RangeSet) -> Bool {
        !destinations.contains(where: \.isDefault) && destinations.contains { $0 == CIDR($0.network) && nodes.overlaps($0) }
    }

    private func defaultRoute(_ family: AddressFamily) throws(KernelError) -> MachineFacts.DefaultRoute {
        if let route = try self.lookUp(family.anyOnTheInternet, Route.Flow()), route.destination.isDefault { return .present }
        return try Route.isBlocked(family.anyOnTheInternet, Route.Flow()) ? .blocked : .missing
    }

    /// Whether the machine counts as online without a route to any known address of a server. A server's name may not be resolved
    /// yet, so a route to the internet is enough. For a worker with `hasOtherWay`, so is an address in any LAN.
    private func mayLinkOtherwise() throws(KernelError) -> Bool {
        guard !self.input.isController else { return true }
        if self.input.links.hasOtherWay, self.lans != LANs() { return true }
        for family in AddressFamily.all(hasIPv6: true) where try self.ownRoute(to: family.anyOnTheInternet, Route.Flow()) != nil {
            return true
        }
        return false
    }

    /// Goes by the interfaces' names, because `InterfaceRoles` is made from this survey's result.
    private var lans: LANs { LANs(self.networks) { self.interfaceNames[$0].flatMap(KnownInterface.named) == nil } }

    private func ownRoute(to address: IPAddress, _ flow: Route.Flow) throws(KernelError) -> Route? {
        if let route = try self.lookUp(address, flow) { return route }
        guard address.isIPv6 else { return nil }
        // IPv6 looks again with a source, so a machine may have routes only for its sources.
        for own in self.lans.ipv6.prefix(Self.sourceLimit) {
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

extension MachineNetworks {
    /// Whether it is a route of the main table by that interface, to a range that has an address of that interface.
    func isRoute(_ route: Route, aroundAddressOf interface: UInt32?) -> Bool {
        guard let interface, route.table == Route.mainTable, route.exits == [interface] else { return false }
        return self.addresses.contains {
            $0.interface == interface && $0.address.isRoutable && route.destination.contains($0.address)
        }
    }
}
