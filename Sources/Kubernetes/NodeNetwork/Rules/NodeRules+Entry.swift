import Addresses
import Netlink
import Settings

/// Who may enter the cluster through this machine. From an interface with the role `outside`, only replies and connections to
/// published Services are forwarded into the device, the fallback route or the CNI's overlay, and none reaches a ClusterIP.
///
/// Controllers and ordinary Nodes make an exception for the other Nodes. Every packet is checked, so a connection ends when its
/// interface becomes outside.
extension NodeRules {
    /// What becomes of a packet from outside. The rules count each kind by source.
    enum Refused: String, CaseIterable {
        case routed, overlay
        /// The packet was for a Node or a LAN host, and has kept the way that it had without gotunnel.
        case bypassed

        func set(_ family: AddressFamily) -> Ruleset.NamedSet { .init(countingAddresses: "outside_\(self.rawValue)", family) }
    }

    mutating func addEntry() {
        let inner: [Ruleset.Rule] = self.roles.rules(
            where: { $0.role != .outside }, wanted: { [[.inputInterface($0), .accept]] },
            exception: { [[.inputInterface($0), .return]] })
        self.add(.init("accept_inner", [self.device, "lo"].map { [.inputInterface($0), .accept] } + inner))
        guard !self.input.isUntouched else { return }
        self.addForwardedEntry()
        self.addUnservedClusterIPs()
        self.addLocalEntry()
        if self.input.isWorker, self.input.matchesRoutes { self.addForgedSources() }
    }

    private var onlyFromCluster: Statement { .goto(self.input.isWorker ? "from_inner" : "from_nodes") }

    /// A ClusterIP arrives in the hook `input` by DNAT, by interception, or as an address of an interface such as IPVS's. An uplink's
    /// own address is none, even if it has come since the rules were made.
    private mutating func addLocalEntry() {
        let ways: [Ruleset.Rule] = self.input.matchesRoutes ? [[.rewrittenConnection], [.destinationOfOtherInterface]] : [[]]
        var matches: [Ruleset.Rule] = self.families.compactMap(\.services).flatMap { services in
            ways.map { [.originalDestination(in: services)] + $0 }
        }
        if self.input.isWorker { matches.append([.transport(.tcp), .mark(self.input.intercept.mark), .unanswered]) }
        guard !matches.isEmpty else { return }
        self.add(.init("local_entry", .filter, .input, priority: -20, matches.map { $0 + [self.onlyFromCluster] }))
    }

    /// Conntrack must not remember a packet for an unknown ClusterIP, or kube-proxy's rule would not apply to the connection when
    /// it comes. This follows kube-proxy's filter, which rejects one for a Service without endpoints.
    private mutating func addUnservedClusterIPs() {
        let rules: [Ruleset.Rule] = self.each { family in
            guard self.input.isWorker, let services = family.services else { return [] }
            return [[.outputInterface(self.device), .destination(in: services), .destinationOutside(family.listed), .drop]]
        }
        if !rules.isEmpty { self.add(.init("unserved_services", .filter, .postrouting, priority: 20, rules)) }
    }

    private mutating func addForwardedEntry() {
        var rules: [Ruleset.Rule] = [[.fromResponder, .accept]]
        rules += self.families.compactMap(\.services).map {
            [.rewrittenConnection, .originalDestination(in: $0), self.onlyFromCluster]
        }
        rules.append([.rewrittenConnection, .accept])
        // An ordinary Node carries nobody else's packets to the workers. A controller is the way there.
        let toWorkers = Statement.goto(self.input.isController ? "from_nodes" : "from_inner")
        rules += ([[.outputInterface(self.device)]] + self.families.compactMap(\.byFallbackRoute)).map { $0 + [toWorkers] }
        // Cilium's eBPF rewrites a NodePort without conntrack, and cilium_host leads to this Node's pods too.
        for family in self.families where !family.plan.facts.ciliumPodRanges.isEmpty {
            let local = Ruleset.NamedSet("cilium_pods", family.family, ranges: family.plan.facts.ciliumPodRanges)
            rules.append([.outputInterface(KnownInterface.ciliumHost), .destination(in: local), .accept])
        }
        rules += self.roles.rules(
            where: \.mayLeadToOtherNodes, wanted: { [[.outputInterface($0), self.onlyFromCluster]] },
            exception: { [[.outputInterface($0), .accept]] })
        self.add(.init("entry", .filter, .forward, priority: -20, rules))
        self.add(.init("from_inner", [[.jump("accept_inner")]] + Self.refusal(.routed)))
        guard !self.input.isWorker else { return }
        // A router between this machine and a Node tells a worker the path's MTU.
        let tooBig: [Ruleset.Rule] = [
            [.transport(.icmp), .transportField(offset: 0, length: 1, 3...3), .transportField(offset: 1, length: 1, 4...4)],
            [.transport(.icmpv6), .transportField(offset: 0, length: 1, 2...2)],
        ]
        self.add(.init("from_nodes", (self.each(Self.fromNodes) + tooBig).map { $0 + [.accept] } + [[.goto("from_inner")]]))
    }

    static func fromNodes(_ family: Family) -> [Ruleset.Rule] {
        let nodes = Set(family.plan.machines)
        let announced: [CIDR] = family.plan.assignment.announced.filter { nodes.contains($0.value) }.map { CIDR($0.key) }
        let others = Ruleset.NamedSet("announced_hosts", family.family, ranges: announced.sorted(by: CIDR.precedes))
        return [[.source(in: family.nonWorkers)]] + (announced.isEmpty ? [] : [[.source(in: others)]])
    }

    /// Without this chain and a strict `rp_filter`, a neighbour could send the worker a packet "from" the distant pod 10.42.0.5 to
    /// itself. Its own packets for that pod would then count as replies.
    private mutating func addForgedSources() {
        let rules: [Ruleset.Rule] = self.roles.rules(
            where: \.mayLeadToOtherNodes, wanted: { [[.sourceRouted(by: $0), .drop]] },
            exception: { [[.sourceRouted(by: $0), .accept]] })
        self.add(
            .init(
                "forged_sources", .filter, .forward, priority: -20, [[.established, .accept], [.jump("accept_inner")]] + rules))
    }

    /// These rules cover both families, even where the cluster has only IPv4: a VXLAN device may listen on both.
    static func refusal(_ kind: Refused) -> [Ruleset.Rule] {
        // Counting has rules of its own, because a rule ends if the set is full.
        AddressFamily.all(hasIPv6: true).map { [.countSource(in: kind.set($0))] } + [[.drop]]
    }
}
