import Addresses
import Netlink
import Settings
import Support

/// Prints a `TunnelList` as routing rules. A worker whose controller has a public InternalIP and runs sshd gets these:
///
///     91: fwmark 0x1002 goto 93
///     91: to 198.19.0.7 goto 93
///     91: to 198.19.0.0/16 lookup 17002
///     91: from 198.19.0.7 lookup 17002
///     91: fwmark 0x1001/0xffffbfff lookup 17002
///     91: iif lo ipproto udp dport 8472 lookup 17002  and so for the other overlays
///     92: to 203.0.113.11 ipproto tcp dport 22 goto 93
///     92: from 0.0.0.0 dport 53 goto 93
///     92: from 0.0.0.0 ipproto tcp lookup 17002       and so for the other protocols
///     92: iif lo goto 93
///     92: to 203.0.113.11 sport 1-32767 goto 93
///     92: to 203.0.113.11 iif eth0 goto 93
///     92: lookup 17002
///     93: nop
///
/// They choose the way of a new connection without nftables, so a flush of that sends nothing in the clear.
///
/// Apart from those for overlays, `clusterIPs` and `datagrams`, no rule takes the machine's own packets that have another source
/// and no mark. So the replies of a connection that came in over its own network go back the same way, and
/// ARP and `rp_filter` see nothing unusual.
struct RuleList {
    let plan: NodePlan
    let list: TunnelList
    /// By table, without the empty ones.
    let destinations: [UInt32: [CIDR]]

    /// The type of service that nftables gives a worker's packet for this controller's apiserver if it has come by the LAN. A strict
    /// `rp_filter` asks these rules for the way back, and sees that, but no mark. It is of no assigned class.
    static let calledByLAN: UInt8 = 0x1C

    /// Together they match every IPv6 packet that has a source.
    private static let ipv6Halves: [CIDR] = ["::/1", "8000::/1"].compactMap { CIDR($0) }
    /// Calico's pods find 169.254.1.1 by proxy ARP, for which the machine needs some route there.
    private static let calicosGateway = IPAddress(ipv4: 0xA9FE_0101)
    /// The kernel tries the rules one by one. Connections to further ports of single Nodes are marked and masqueraded instead.
    private static let particularRuleLimit: Int = 64
    /// The same for the interfaces that get rules of their own.
    private static let interfaceLimit: Int = 8

    var all: [RoutingRule] {
        // The sources of a CNI's own table skip the later rules. That table leads only to Nodes, so `lan_hosts` comes first.
        var lookups: [RoutingRule] = self.plan.input.isWorker ? self.decided(self.tables.listedPorts) : []
        // nftables gives these packets the Node's own address. Without it they are lost in the device.
        if !self.list.announced.isEmpty {
            lookups += self.rules(.lookUp(table: self.tables.listedPorts), for: AdmittedTraffic.overlays, from: .anyone)
        }
        lookups += self.plan.facts.otherRules.overlaySources.map {
            RoutingRule(priority: self.priorities.lookups, action: self.skip, source: $0)
        }
        lookups += self.toOtherControllers
        // A VPN's table would hide the main one.
        lookups += self.plan.claimedRanges.map {
            RoutingRule(priority: self.priorities.lookups, action: .lookUp(table: self.tables.allPorts), destination: $0)
        }
        if self.plan.input.isOnTrial { lookups += self.decided(self.tables.admittedPorts).filter { $0.source != nil } }
        if self.plan.input.isWorker {
            lookups += self.decided(self.tables.allPorts) + self.decided(self.tables.admittedPorts)
            lookups += self.overlays
            // The rules of a priority are rewritten together, and not at once. These seldom change, and meanwhile keep all that has
            // the node address or the mark in the tunnel.
            for index in lookups.indices { lookups[index].priority = self.priorities.exemptions }
            lookups += self.clusterIPs + self.programs + self.undecided + self.datagrams + self.forwarded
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

    /// On a controller: the ways by the LAN that a worker's connection to an apiserver takes while a server is out of reach.
    private var toOtherControllers: [RoutingRule] {
        let priority: UInt32 = self.priorities.lookups
        let answers = RoutingRule(
            priority: priority, action: .lookUp(table: self.tables.answersByLAN), mark: self.plan.input.deviceMark,
            mask: ~NodeInput.kubeProxyMark, isForOwnPackets: true)
        let calls: [RoutingRule] = self.plan.claimedRanges.map {
            RoutingRule(priority: priority, action: .lookUp(table: self.tables.peerAliases), source: $0)
        }
        let ports: [Int] = self.plan.assignment.controller?.apiserverPorts ?? []
        let waysBack: [RoutingRule] = ports.compactMap { Self.selector($0...$0) }.map { ports in
            var rule = RoutingRule(
                priority: priority, action: answers.action, transport: .tcp, sourcePorts: ports)
            rule.typeOfService = Self.calledByLAN
            return rule
        }
        return (self.plan.answerRoutes.isEmpty ? [] : [answers] + waysBack) + (self.plan.aliasRoutes.isEmpty ? [] : calls)
    }

    /// A CNI may send from another address than the node address.
    private var overlays: [RoutingRule] {
        let toRouters: [RoutingRule] = self.list.ranges(.routers).flatMap {
            self.rules(.lookUp(table: self.tables.listedPorts), for: self.plan.possibleOverlayTraffic, to: $0, from: .machine)
        }
        return toRouters
            + self.inUse(self.tables.allPorts, self.tables.admittedPorts).flatMap {
                self.rules($0, for: AdmittedTraffic.overlays, from: .machine)
            }
    }

    /// The routes have the default route's source, so a program's connection to a Service is as it would be without them. The same
    /// table has the LAN hosts and the route of last resort, which these rules must not take.
    private var clusterIPs: [RoutingRule] {
        let lookUp = RoutingRule.Action.lookUp(table: self.tables.datagrams)
        let ranges: [CIDR] = self.plan.serviceBlocks(without: self.plan.assignment.lanHosts.map(\.range))
        return ranges.prefix(Self.particularRuleLimit).map { range in
            var rule = RoutingRule(priority: self.priorities.lookups, action: lookUp, destination: range)
            rule.ignoresDefaultRoute = true
            return rule
        }
    }

    private var programs: [RoutingRule] {
        self.list.ways.programs.inOrder.flatMap { self.rules(self.skip, for: $1, to: CIDR($0), from: .anyone) }
            + self.list.ways.vpnPorts.inOrder.flatMap { self.rules(self.skip, for: $1, to: CIDR($0)) }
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
        for (host, entry) in self.list.carriedLANHosts {
            rules += self.rules(
                .lookUp(table: self.tables.listedPorts), for: self.needingSource(ofLANHost: entry), to: host.range)
        }
        rules += atEveryNode.flatMap(self.rules(skipping:))
        let whole: [Traffic] = self.list.entries.filter { $0.reason == .wholeNodes }.flatMap(\.traffic)
        rules += self.rules(.lookUp(table: self.tables.allPorts), for: whole)
        rules += self.inUse(self.tables.admittedPorts).flatMap(self.admittedPorts)
        return rules.withoutDuplicates()
    }

    private func rules(skipping exemption: TunnelList.Exemption) -> [RoutingRule] {
        switch exemption.target {
        case .dns:
            var rule: RoutingRule = self.sourceless(self.skip)
            rule.destinationPorts = AdmittedTraffic.dnsPort...AdmittedTraffic.dnsPort
            return [rule]
        case .endpoints(let endpoints):
            return endpoints.flatMap {
                self.rules(self.skip, for: [Traffic(.tcp, $0.port...$0.port)], to: $0.address.map { CIDR($0) })
            }
        case .nodePort(let port):
            guard let ports = Self.selector(port...port) else { return [] }
            return (["lo"] + self.plan.roles.names(.containers).prefix(Self.interfaceLimit)).map { name in
                var rule = RoutingRule(
                    priority: self.priorities.lookups, action: self.skip, transport: .tcp, destinationPorts: ports)
                rule.inputInterface = name
                return rule
            }
        }
    }

    private func admittedPorts(_ lookUp: RoutingRule.Action) -> [RoutingRule] {
        let inTable = Set(self.destinations[self.tables.admittedPorts] ?? [])
        var common: [RoutingRule] = []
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

    /// A masqueraded TCP connection would break when conntrack forgets it, and a mark is gone with nftables. A UDP reply has no
    /// source yet either, and gets the right one from `NodeRules+Replies`.
    private func needingSource(_ traffic: [Traffic]) -> [Traffic] { traffic.filter { $0.ports != nil } }

    /// UDP is left to `datagrams` and the mark. Behind `unreachable default`, a datagram would not get as far as the mark.
    private func needingSource(ofLANHost entry: TunnelList.Entry) -> [Traffic] {
        entry.traffic.filter { $0.transport == .tcp || self.plan.facts.defaultRoute == .blocked }
    }

    /// Without nftables, these keep the machine's datagrams for LAN hosts in the device. Their route gives them the default
    /// route's source and not the node address: an unconnected socket would otherwise change its source once the host is no
    /// longer listed, and the guard would take that for a new flow.
    private var datagrams: [RoutingRule] {
        guard let source = self.plan.datagramSource else { return [] }
        let dns = Traffic(.udp, AdmittedTraffic.dnsPort...AdmittedTraffic.dnsPort)
        let lookups: [RoutingRule] = self.list.carriedLANHosts.flatMap { host, entry in
            let traffic: [Traffic] = entry.traffic.filter { $0.transport == .udp }.flatMap { $0.subtracting(dns) }
            return self.rules(.lookUp(table: self.tables.datagrams), for: traffic, to: host.range, from: .machine)
        }
        // A caller from the machine's own site may have a listed address and port. A strict `rp_filter` asks for the way of the
        // answer, and sees no mark.
        var answers = RoutingRule(
            priority: self.priorities.lookups, action: self.skip, source: CIDR(source), isForOwnPackets: true)
        answers.sourcePorts = PodPorts.serverPorts
        answers.destinationPorts = Self.selector(PodPorts.callerPorts)
        let listsCallersPorts: Bool = lookups.contains { $0.destinationPorts?.overlaps(PodPorts.callerPorts) ?? true }
        return (listsCallersPorts ? [answers] : []) + lookups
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

    private enum Sender {
        case sourceless, machine, anyone
    }

    private func rules(
        _ action: RoutingRule.Action, for traffic: [Traffic], to destination: CIDR? = nil, from sender: Sender = .sourceless
    ) -> [RoutingRule] {
        traffic.compactMap { traffic in
            let sourced = RoutingRule(priority: self.priorities.lookups, action: action, isForOwnPackets: sender == .machine)
            var rule: RoutingRule = sender == .sourceless ? self.sourceless(action) : sourced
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
        var rules: [RoutingRule] = [RoutingRule(priority: self.priorities.lookups, action: self.skip, isForOwnPackets: true)]
        for exemption in self.list.exemptions where exemption.senders == .machineAndContainers {
            guard case .endpoints(let endpoints) = exemption.target else { continue }
            rules += endpoints.flatMap {
                self.rules(self.skip, for: [Traffic(.tcp, $0.port...$0.port)], to: $0.address.map { CIDR($0) }, from: .anyone)
            }
        }
        rules += self.list.ways.programs.inOrder.flatMap { self.ownWays(to: CIDR($0.node)) }
        rules += self.inUse(self.tables.allPorts).map { RoutingRule(priority: self.priorities.lookups, action: $0) }
        let admitted: [RoutingRule] = self.inUse(self.tables.admittedPorts).flatMap(self.forwardedPorts)
        // A pod's caller may have an address among the ClusterIPs too.
        let calls: [RoutingRule] = self.serviceRanges + self.forwardedLANHosts + admitted + self.ciliumsQuestions
        return rules + (calls.isEmpty ? [] : self.ownWays(to: nil) + calls)
    }

    private var serviceRanges: [RoutingRule] {
        let lookUp = RoutingRule.Action.lookUp(table: self.tables.listedPorts)
        let announced: [CIDR] = self.list.announced.keys.map { CIDR($0) }.sorted(by: CIDR.precedes)
        let others: [CIDR] = self.plan.assignment.lanHosts.map(\.range) + self.list.ranges(.routers) + announced
        let services: ArraySlice<CIDR> = self.plan.serviceBlocks(without: others).prefix(Self.particularRuleLimit)
        return self.plan.podsBehindKubeProxy.flatMap { pods in
            services.map { RoutingRule(priority: self.priorities.lookups, action: lookUp, source: pods, destination: $0) }
        }
    }

    /// A neighbour that routes through this machine keeps its way. So do the answers of a pod or a container, because a Node may call
    /// its port at the worker's own address, and a strict `rp_filter` would drop that call. What belongs in the tunnel all the same
    /// has the mark.
    private func ownWays(to destination: CIDR?) -> [RoutingRule] {
        let skipping = RoutingRule(priority: self.priorities.lookups, action: self.skip, destination: destination)
        var answers: RoutingRule = skipping
        answers.sourcePorts = PodPorts.serverPorts
        return [answers]
            + self.plan.roles.names(.outside).prefix(Self.interfaceLimit).map { name in
                var rule: RoutingRule = skipping
                rule.inputInterface = name
                return rule
            }
    }

    private var forwardedLANHosts: [RoutingRule] {
        self.list.carriedLANHosts.flatMap { host, entry in
            self.rules(.lookUp(table: self.tables.listedPorts), for: entry.traffic, to: host.range, from: .anyone)
        }
    }

    private func forwardedPorts(_ lookUp: RoutingRule.Action) -> [RoutingRule] {
        let admitted: [Traffic] = self.list.entries.filter { $0.reason == .allNodes }.flatMap(\.traffic)
        return self.rules(lookUp, for: admitted.filter { $0.ports != nil }, from: .anyone)
    }

    /// Cilium's question has either the port or no protocol, which a real packet always has.
    private var ciliumsQuestions: [RoutingRule] {
        let priority: UInt32 = self.priorities.lookups
        var lookups: [RoutingRule] = self.inUse(self.tables.admittedPorts).map { RoutingRule(priority: priority, action: $0) }
        lookups += self.list.carriedLANHosts.map {
            RoutingRule(priority: priority, action: .lookUp(table: self.tables.listedPorts), destination: $0.host.range)
        }
        guard self.plan.facts.hasCilium, !lookups.isEmpty else { return [] }
        let transports: [Statement.Transport] = [.tcp, .udp, self.plan.family == .ipv4 ? .icmp : .icmpv6, .gre, .esp, .ah, .sctp]
        return self.rules(self.skip, for: transports.map { Traffic($0) }, from: .anyone) + lookups.withoutDuplicates()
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
