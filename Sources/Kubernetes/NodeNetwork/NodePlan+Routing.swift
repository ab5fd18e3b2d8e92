import Addresses
import Netlink
import Settings
import TunnelWire

/// The routes and routing rules.
extension NodePlan {
    /// They tell this daemon's routes in the main table from other programs'.
    static let metric: UInt32 = 17_000
    static let fallbackMetric: UInt32 = 17_001
    /// IPv6 ignores a route without a carrier only by a sysctl that netlink cannot set. A nexthop object has the same effect.
    static let nextHop: UInt32 = 0x6774_0000
    static let dnsPort: Int = 53
    /// kube-proxy accepts and masquerades a packet by this bit of its mark, so that bit is left alone.
    static let kubeProxyMark: UInt32 = 0x4000

    /// Together they match every IPv6 packet that has such an address.
    static let ipv6Halves: [CIDR] = ["::/1", "8000::/1"].compactMap { CIDR($0) }
    /// The kernel tries the rules one by one. Connections to further ports are masqueraded instead.
    private static let hostPortRuleLimit: Int = 64

    static func isOwn(_ route: Route) -> Bool { route.metric == Self.metric || route.metric == Self.fallbackMetric }

    var tables: NodeRouteTables { NodeRouteTables(self.intercept) }

    /// The mark with which `NodeRules` sends a worker's packet into the device.
    var mark: UInt32 { self.intercept.mark == .max ? .max - 1 : self.intercept.mark + 1 }

    /// The ranges are in the main table too, where routing daemons and operators look for them.
    /// - Parameter nextHop: for the routes that a fallback is to replace.
    func routes(through interface: UInt32, nextHop: UInt32? = nil) -> [Route] {
        let ranges = self.ranges
        let source = self.source
        func routes(to destinations: [CIDR], in table: UInt32) -> [Route] {
            destinations.map { Route(destination: $0, table: table, metric: Self.metric, interface: interface, source: source) }
        }
        var all = routes(to: ranges, in: Route.mainTable) + routes(to: ranges, in: self.tables.full)
        if let (gateway, lan) = self.fallback {
            let fallbacks: [Route] = all.map { route in
                var fallback: Route = route
                fallback.metric = Self.fallbackMetric
                fallback.interface = lan
                fallback.gateways = [gateway]
                return fallback
            }
            if let peers = self.remainingPeers {
                let addresses: [CIDR] = peers.map { CIDR(self.family == .ipv4 ? $0.ip : $0.uniqueLocal.ip) }
                all = routes(to: addresses.filter { peer in ranges.contains { $0.contains(peer) } }, in: self.tables.full)
            }
            if let nextHop {
                for index in all.indices {
                    all[index].nextHop = nextHop
                    all[index].interface = nil
                }
            }
            all += fallbacks
        }
        if self.needsLastResort { all += routes(to: [self.family.everything], in: self.tables.lastResort) }
        if self.isRemote { all += routes(to: self.routedLANRanges, in: self.tables.lanHosts) }
        // IPv6 learns a path MTU for one route only, and a socket may look its route up before it has a source, and after.
        let tunnelled: [IPAddress] = self.tunnelledHosts
        let excluded = Set(self.family == .ipv6 ? tunnelled : [])
        all += routes(to: self.routedHosts.filter { !excluded.contains($0) }.map { CIDR($0) }, in: self.tables.full)
        return all + routes(to: tunnelled.map { CIDR($0) }, in: self.tables.tunnelled)
    }

    /// `first` is in the order in which they are safe to add. `last` has one priority, and must follow all others of it, in order.
    var routingRules: (first: [RoutingRule], last: [RoutingRule]) {
        func ofFamily(_ rules: [RoutingRule]) -> [RoutingRule] {
            rules.map { original in
                var rule: RoutingRule = original
                rule.family = self.family
                return rule
            }
        }
        var last: [RoutingRule] = self.family == .ipv6 ? self.sourcelessRules : []
        if self.routedHosts.count > self.tunnelledHosts.count { last += self.connectionRules + self.finalRules }
        return (ofFamily(self.rules + self.lastResortRules + self.lanHostRules), ofFamily(last))
    }

    var rules: [RoutingRule] {
        let skip = RoutingRule.Action.goto(self.priorities.end)
        var rules: [RoutingRule] = [
            RoutingRule(priority: self.priorities.end, action: .nothing),
            // Cilium moves the rule of the local table behind these.
            RoutingRule(priority: self.priorities.exemptions, action: skip, destination: CIDR(self.assignment.address)),
        ]
        rules += self.overlaySources.map { RoutingRule(priority: self.priorities.exemptions, action: skip, source: $0) }
        if case .worker(let ports, _, _) = self.side, self.isRemote {
            // A link has its mark. The ports are for what it waits for: DNS queries, and the connection of a local proxy.
            rules += Self.selectors(ports.union([Self.dnsPort]).map { $0...$0 }).map {
                RoutingRule(priority: self.priorities.exemptions, action: skip, destinationPorts: $0)
            }
            rules.append(
                RoutingRule(priority: self.priorities.exemptions, action: skip, mark: LinkMark.value(self.intercept), mask: .max))
            rules += (self.family == .ipv4 ? self.sourcelessRules : []) + self.hostRules
        }
        // A VPN's table would hide the main one.
        return rules
            + self.assignment.ranges.map {
                RoutingRule(priority: self.priorities.lookups, action: self.lookUpAll, destination: $0)
            }
    }

    /// Cilium's eBPF asks the routing rules where a pod's packet goes, and bypasses the marks of `NodeRules`. Its question has
    /// no protocol, which a real packet always has, or else it has the port.
    private var finalRules: [RoutingRule] {
        let priority = self.priorities.lookups
        let skip = RoutingRule.Action.goto(self.priorities.end)
        let ports: [RoutingRule] = AdmittedTraffic.nodePorts.map {
            RoutingRule(priority: priority, action: self.lookUpAll, transport: .tcp, destinationPorts: $0...$0)
        }
        let transports: [Statement.Transport] = [.tcp, .udp, self.family == .ipv4 ? .icmp : .icmpv6, .gre, .esp, .ah, .sctp]
        // In IPv6, `sourcelessRules` have passed over those with a source.
        let own: [RoutingRule] =
            self.family == .ipv4 ? [RoutingRule(priority: priority, action: skip, isForOwnPackets: true)] : []
        return own + ports
            + transports.map { RoutingRule(priority: priority, action: skip, transport: $0) }
            + [RoutingRule(priority: priority, action: self.lookUpAll, isForOwnPackets: true, isInverted: true)]
    }

    /// Whether another program's table leads to Nodes, as that of kube-router does for the replies of pods. Those must take its
    /// overlay: in the device they would have a pod's address. A VPN's or an uplink's table has a default route instead.
    func leadsToNodes(_ routes: [Route]) -> Bool {
        !routes.contains { $0.destination.length <= 1 }
            && routes.contains { route in
                let address: IPAddress = route.destination.network
                return route.destination == CIDR(address)
                    && (self.isInRanges(address) || self.isRemote && self.assignment.hosts.contains(address))
            }
    }

    private var lookUpAll: RoutingRule.Action { .lookUp(table: self.tables.full) }

    /// The hosts' tables apply to whatever is forwarded, has the node address, is marked, or has no source yet. So the replies of a
    /// connection that came in over the host's own network go back the same way, and ARP and `rp_filter` see nothing unusual.
    private var hostRules: [RoutingRule] {
        let priority: UInt32 = self.priorities.lookups
        let tunnelled: RoutingRule.Action = .lookUp(table: self.tables.tunnelled)
        func rules(_ action: RoutingRule.Action) -> [RoutingRule] {
            [
                RoutingRule(priority: priority, action: action, source: CIDR(self.assignment.address)),
                RoutingRule(priority: priority, action: action, mark: self.mark, mask: ~Self.kubeProxyMark),
            ]
        }
        // In IPv6, `sourcelessRules` include what is forwarded.
        let forwarded = RoutingRule(priority: priority, action: tunnelled, isForOwnPackets: true, isInverted: true)
        return (self.family == .ipv4 ? [forwarded] : rules(tunnelled)) + rules(self.lookUpAll)
    }

    /// For what has no source yet. IPv6 has no selector for that, so there this machine's packets with a source skip these rules.
    ///
    /// Unless both are among the `last`, no rule may have only some of an earlier one's selectors, and the same action: deleting it
    /// would delete the other.
    private var sourcelessRules: [RoutingRule] {
        guard self.isRemote else { return [] }
        let priority: UInt32 = self.priorities.lookups
        let tunnelled: RoutingRule.Action = .lookUp(table: self.tables.tunnelled)
        guard self.family == .ipv6 else {
            var rules: [RoutingRule] = [RoutingRule(priority: priority, action: tunnelled)] + self.datagramRules
            for index in rules.indices { rules[index].source = CIDR(.any) }
            return rules
        }
        let halves: [CIDR] = Self.ipv6Halves
        return halves.map {
            RoutingRule(priority: priority, action: .goto(self.priorities.end), source: $0, isForOwnPackets: true)
        }
            + halves.map { RoutingRule(priority: priority, action: tunnelled, destination: $0) } + self.datagramRules
    }

    /// A mark comes too late to choose the source. That matters for an overlay, which may bypass conntrack and so is not
    /// masqueraded, and for the replies of a UDP server that is bound to all addresses.
    private var datagramRules: [RoutingRule] {
        let priority = self.priorities.lookups
        func udp(from sourcePorts: ClosedRange<Int>? = nil, to destinationPorts: ClosedRange<Int>? = nil) -> RoutingRule {
            RoutingRule(
                priority: priority, action: self.lookUpAll, transport: .udp, sourcePorts: sourcePorts,
                destinationPorts: destinationPorts)
        }
        let sent = AdmittedTraffic.overlayPorts.map { $0...$0 } + self.assignment.clusterPorts.map { $0.first...$0.last }
        let served: [ClosedRange<Int>] =
            [AdmittedTraffic.serviceNodePorts] + self.allowedPorts.map { $0.first...$0.last }
            + self.podPorts.filter { $0.transport == .udp }.map { $0.number...$0.number }
        return [RoutingRule(priority: priority, action: self.lookUpAll, transport: .ipip)]
            + Self.selectors(sent).map { udp(to: $0) } + Self.selectors(served).map { udp(from: $0) }
    }

    /// Gives the machine's TCP connections to admitted ports the node address from the start. If they were masqueraded, they would
    /// break when conntrack forgets them.
    private var connectionRules: [RoutingRule] {
        func tcp(to ports: ClosedRange<Int>, of host: IPAddress? = nil) -> RoutingRule {
            RoutingRule(
                priority: self.priorities.lookups, action: self.lookUpAll, source: self.family == .ipv4 ? CIDR(.any) : nil,
                destination: host.map { CIDR($0) }, transport: .tcp, destinationPorts: ports, isForOwnPackets: true)
        }
        var common: [ClosedRange<Int>] = AdmittedTraffic.nodePorts.map { $0...$0 }
        common.append(AdmittedTraffic.serviceNodePorts)
        common += self.assignment.clusterPorts.map { $0.first...$0.last }
        let tunnelled = Set(self.tunnelledHosts)
        let particular: [RoutingRule] = self.routedHosts.filter { !tunnelled.contains($0) }.flatMap { host in
            let ports: [ClosedRange<Int>] = self.assignment.hostPorts[host, default: []].map { $0.first...$0.last }
            return Self.selectors(ports).map { tcp(to: $0, of: host) }
        }
        return Self.selectors(common).map { tcp(to: $0) } + particular.prefix(Self.hostPortRuleLimit)
    }

    /// Each once, and sorted. The kernel refuses a rule that names port 65535.
    static func selectors(_ ports: [ClosedRange<Int>]) -> [ClosedRange<Int>] {
        Set(ports.filter { $0.lowerBound < 65_535 }.map { $0.clamped(to: 1...65_534) })
            .sorted { ($0.lowerBound, $0.upperBound) < ($1.lowerBound, $1.upperBound) }
    }

    /// Asks the kernel where it really sends an overlay's packets, which other programs' rules can change.
    /// - Returns: the ranges and hosts whose packets do not enter the device, each with the reason.
    func misrouted(device: UInt32, lookUp: (IPAddress, Route.Flow) -> Route?) -> [CIDR: String] {
        let flows: [Route.Flow] = [nil, self.source].map { .init(source: $0, udpPort: AdmittedTraffic.overlayPorts[0]) }
        // The kernel notices a new carrier only after a moment.
        let fallback: [IPAddress]? = self.fallback.map { [$0.gateway] }
        var reasons: [CIDR: String] = [:]
        for range in self.ranges + self.routedHosts.map({ CIDR($0) }) where range.network != self.assignment.address {
            for route in flows.map({ lookUp(range.network, $0) }) where route?.interface != device {
                if let route, route.gateways == fallback { continue }
                let way: String? = route.map {
                    "by \(self.interfaceNames[$0.interface ?? 0] ?? "another interface") (table \($0.table))"
                }
                reasons[range] =
                    "the kernel sends it \(way ?? "nowhere") instead of into \(NodeNetworkSettings.interface); "
                    + "see ip rule, and give the other program's rule a priority above 93"
            }
        }
        return reasons
    }
}
