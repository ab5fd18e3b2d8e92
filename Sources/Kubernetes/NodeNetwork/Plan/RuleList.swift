import Addresses
import Netlink
import Settings
import Support

/// Prints a `TunnelList` as routing rules. A worker whose Nodes all have private addresses gets these:
///
///     91: fwmark 0x1002 goto 93
///     91: to 198.19.0.7 goto 93
///     92: to 198.19.0.0/16 lookup 17002
///     92: from 198.19.0.7 lookup 17002
///     92: fwmark 0x1001/0xffffbfff lookup 17002
///     92: dport 53 goto 93
///     92: from 0.0.0.0 lookup 17002
///     92: not iif lo lookup 17002
///     93: nop
///
/// No rule takes the machine's own packets that have another source and no mark. So the replies of a connection that came in over
/// its own network go back the same way, and ARP and `rp_filter` see nothing unusual.
struct RuleList {
    let plan: NodePlan
    let list: TunnelList
    /// By table, without the empty ones.
    let destinations: [UInt32: [CIDR]]

    /// Together they match every IPv6 packet that has a source.
    private static let ipv6Halves: [CIDR] = ["::/1", "8000::/1"].compactMap { CIDR($0) }
    /// Calico's pods find 169.254.1.1 by proxy ARP, for which the machine needs some route there.
    private static let calicosGateway = IPAddress(ipv4: 0xA9FE_0101)
    /// The kernel tries the rules one by one. Connections to further ports of single Nodes are marked and masqueraded instead.
    private static let particularRuleLimit: Int = 64

    var all: [RoutingRule] {
        // The sources of a CNI's own table skip the later rules. That table leads only to Nodes, so `lan_hosts` comes first.
        var lookups: [RoutingRule] = self.decided(self.tables.listedPorts)
        lookups += self.plan.facts.otherRules.overlaySources.map {
            RoutingRule(priority: self.priorities.lookups, action: self.skip, source: $0)
        }
        // A VPN's table would hide the main one.
        lookups += self.plan.claimedRanges.map {
            RoutingRule(priority: self.priorities.lookups, action: .lookUp(table: self.tables.allPorts), destination: $0)
        }
        if self.plan.input.isWorker {
            lookups += self.decided(self.tables.allPorts) + self.decided(self.tables.admittedPorts)
            lookups += self.undecided + self.forwarded
        }
        return self.exemptions + lookups + [RoutingRule(priority: self.priorities.end, action: .nothing)] + self.lastResort
    }

    private var priorities: RulePriorities { self.plan.facts.otherRules.priorities }
    private var tables: NodeRouteTables { self.plan.tables }
    private var skip: RoutingRule.Action { .goto(self.priorities.end) }

    private func inUse(_ tables: UInt32...) -> [RoutingRule.Action] {
        tables.filter { self.destinations[$0] != nil }.map { .lookUp(table: $0) }
    }

    private var exemptions: [RoutingRule] {
        let priority: UInt32 = self.priorities.exemptions
        let links = RoutingRule(priority: priority, action: self.skip, mark: self.plan.input.linkMark, mask: .max)
        // Cilium moves the rule of the local table behind these.
        let local = RoutingRule(priority: priority, action: self.skip, destination: CIDR(self.plan.assignment.address))
        return (self.plan.input.isWorker ? [links] : []) + [local]
    }

    /// The rules for packets that are already known to belong in the tunnel: by the node address as their source, or by the mark.
    private func decided(_ table: UInt32) -> [RoutingRule] {
        self.inUse(table).flatMap { lookUp in
            [
                RoutingRule(priority: self.priorities.lookups, action: lookUp, source: CIDR(self.plan.assignment.address)),
                RoutingRule(
                    priority: self.priorities.lookups, action: lookUp, mark: self.plan.input.deviceMark,
                    mask: ~NodeInput.kubeProxyMark),
            ]
        }
    }

    // MARK: Without a source

    /// For the lookup by which a program's socket gets its source. A mark comes too late for that.
    private var undecided: [RoutingRule] {
        // IPv6 has no selector for a missing source, so there the machine's packets that have one skip these rules.
        var rules: [RoutingRule] = (self.plan.family == .ipv6 ? Self.ipv6Halves : []).map {
            RoutingRule(priority: self.priorities.lookups, action: self.skip, source: $0, isForOwnPackets: true)
        }
        // The rule for a port at every Node names no address, so it must not come before those for `lan_hosts`.
        let atEveryNode: [TunnelList.Exemption] = self.list.exemptions.filter {
            if case .nodePort = $0.target { true } else { false }
        }
        rules += self.list.exemptions.filter { !atEveryNode.contains($0) }.flatMap(self.rules(skipping:))
        for entry in self.list.entries where entry.way == .tunnel && !entry.ranges.isEmpty {
            guard let host = entry.lanHost else { continue }
            rules += self.rules(.lookUp(table: self.tables.listedPorts), for: self.needingSource(entry.traffic), to: host.range)
        }
        rules += atEveryNode.flatMap(self.rules(skipping:))
        rules += self.inUse(self.tables.allPorts).map { self.sourceless($0) }
        rules += self.inUse(self.tables.admittedPorts).flatMap(self.admittedPorts)
        return rules.withoutDuplicates()
    }

    private func rules(skipping exemption: TunnelList.Exemption) -> [RoutingRule] {
        let forAnySource = RoutingRule(priority: self.priorities.lookups, action: self.skip)
        switch exemption.target {
        case .dns:
            var rule: RoutingRule = exemption.senders == .all ? forAnySource : self.sourceless(self.skip)
            rule.destinationPorts = AdmittedTraffic.dnsPort...AdmittedTraffic.dnsPort
            return [rule]
        case .endpoints(let endpoints):
            return endpoints.flatMap {
                self.rules(self.skip, for: [Traffic(.tcp, $0.port...$0.port)], to: $0.address.map { CIDR($0) })
            }
        case .nodePort(let port):
            var rule: RoutingRule = forAnySource
            rule.transport = .tcp
            rule.destinationPorts = Self.selector(port...port)
            return rule.destinationPorts == nil ? [] : [rule]
        }
    }

    private func admittedPorts(_ lookUp: RoutingRule.Action) -> [RoutingRule] {
        let inTable = Set(self.destinations[self.tables.admittedPorts] ?? [])
        // An overlay may bypass conntrack, and then cannot be masqueraded.
        let overlays: [Traffic] = AdmittedTraffic.overlays + Traffic.of(self.plan.assignment.clusterPorts)
        var common: [RoutingRule] = self.rules(lookUp, for: overlays)
        var particular: [RoutingRule] = []
        for entry in self.list.entries {
            let traffic: [Traffic] = self.needingSource(entry.traffic)
            if entry.reason == .allNodes { common += self.rules(lookUp, for: traffic) }
            guard entry.reason == .someNodes else { continue }
            let nodes: [CIDR] = Array(entry.ranges.filter(inTable.contains).prefix(Self.particularRuleLimit))
            particular += nodes.flatMap { self.rules(lookUp, for: traffic, to: $0) }
        }
        common += self.datagramReplies(lookUp)
        return common + Array(particular.prefix(Self.particularRuleLimit))
    }

    /// A masqueraded TCP connection would break when conntrack forgets it. UDP is left to the mark, because a reply has no source yet
    /// either, and would take such a rule. Behind `unreachable default`, a datagram would not get as far as the mark.
    private func needingSource(_ traffic: [Traffic]) -> [Traffic] {
        let transports: [Statement.Transport] = self.plan.facts.defaultRoute == .blocked ? [.tcp, .udp] : [.tcp]
        return traffic.filter { transports.contains($0.transport) }
    }

    /// A UDP server that is bound to all addresses must answer from the node address.
    private func datagramReplies(_ lookUp: RoutingRule.Action) -> [RoutingRule] {
        var served: [ClosedRange<Int>] = [AdmittedTraffic.serviceNodePorts] + self.plan.allowedPorts.map { $0.first...$0.last }
        served += self.plan.input.podPorts.filter { $0.transport == .udp }.map { $0.number...$0.number }
        return served.compactMap(Self.selector).map { ports in
            var rule: RoutingRule = self.sourceless(lookUp)
            rule.transport = .udp
            rule.sourcePorts = ports
            return rule
        }
    }

    private func sourceless(_ action: RoutingRule.Action) -> RoutingRule {
        let isIPv4: Bool = self.plan.family == .ipv4
        return RoutingRule(
            priority: self.priorities.lookups, action: action, source: isIPv4 ? CIDR(.any) : nil, isForOwnPackets: !isIPv4)
    }

    private func rules(_ action: RoutingRule.Action, for traffic: [Traffic], to destination: CIDR? = nil) -> [RoutingRule] {
        traffic.compactMap { traffic in
            var rule: RoutingRule = self.sourceless(action)
            rule.destination = destination
            rule.transport = traffic.transport
            rule.destinationPorts = traffic.ports.flatMap(Self.selector)
            return traffic.ports != nil && rule.destinationPorts == nil ? nil : rule
        }
    }

    /// The kernel refuses a rule that names port 65535.
    private static func selector(_ ports: ClosedRange<Int>) -> ClosedRange<Int>? {
        ports.lowerBound < 65_535 ? ports.clamped(to: 1...65_534) : nil
    }

    // MARK: From pods

    /// `rp_filter` asks these rules for the way back to a Node, and Cilium's eBPF for the way there. Neither has a mark.
    private var forwarded: [RoutingRule] {
        let priority: UInt32 = self.priorities.lookups
        var rules: [RoutingRule] = self.inUse(self.tables.allPorts).map {
            RoutingRule(priority: priority, action: $0, isForOwnPackets: true, isInverted: true)
        }
        guard self.plan.facts.hasCilium, let lookUp = self.inUse(self.tables.admittedPorts).first else { return rules }
        // Cilium's question has either the port or no protocol, which a real packet always has.
        let transports: [Statement.Transport] = [.tcp, .udp, self.plan.family == .ipv4 ? .icmp : .icmpv6, .gre, .esp, .ah, .sctp]
        rules.append(RoutingRule(priority: priority, action: self.skip, isForOwnPackets: true))
        rules += AdmittedTraffic.nodePorts.map {
            RoutingRule(priority: priority, action: lookUp, transport: .tcp, destinationPorts: $0...$0)
        }
        rules += transports.map { RoutingRule(priority: priority, action: self.skip, transport: $0) }
        return rules + [RoutingRule(priority: priority, action: lookUp)]
    }

    // MARK: Without a default route

    /// The rules that follow all others. They match only packets for which the machine has no route at that moment, even if no
    /// daemon runs, and no program that looks for a default route finds this one.
    private var lastResort: [RoutingRule] {
        guard self.plan.needsLastResort else { return [] }
        let first: UInt32 = RulePriorities.lastResort.lowerBound
        let anywhere = RoutingRule.Action.lookUp(table: self.tables.lastResort)
        var rules: [RoutingRule] = [
            RoutingRule(priority: first, action: .unreachable, mark: self.plan.input.linkMark, mask: .max)
        ]
        // If IPv6 finds no route, it chooses a source and looks again. Only then do a machine's rules for its sources apply, so
        // these must not match earlier.
        let sources: [CIDR?] = self.plan.family == .ipv4 ? [nil] : Self.ipv6Halves
        for source in sources {
            rules += self.inUse(self.tables.admittedPorts, self.tables.listedPorts).map {
                RoutingRule(priority: first + 1, action: $0, source: source)
            }
            rules.append(RoutingRule(priority: first + 2, action: anywhere, source: source, isForOwnPackets: true))
        }
        guard self.plan.family == .ipv4 else { return rules }
        return rules + [RoutingRule(priority: first + 2, action: anywhere, destination: CIDR(Self.calicosGateway))]
    }
}
