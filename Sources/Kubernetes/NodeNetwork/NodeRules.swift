import Addresses
import Netlink
import Settings
import TunnelWire

/// The nftables ruleset of the node network: what workers may reach, what enters the device, and with which source.
///
/// Interfaces are named, never numbered: a saved ruleset must load at boot, before they exist.
struct NodeRules {
    /// The plan of one address family, and its sets.
    struct Family {
        let plan: NodePlan
        let own: Ruleset.NamedSet
        let hosts: Ruleset.NamedSet
        let nodes: Ruleset.NamedSet
        let pods: Ruleset.NamedSet

        init(_ plan: NodePlan) {
            let own: [IPAddress] = [plan.assignment.address, plan.source] + plan.assignment.aliases
            self.plan = plan
            self.own = .init("own", plan.family, ranges: own.map { CIDR($0) })
            self.hosts = .init("hosts", plan.family, ranges: plan.assignment.hosts.map { CIDR($0) })
            self.nodes = .init("nodes", plan.family, ranges: plan.ranges)
            self.pods = .init("pods", plan.family, ranges: plan.knownPodRanges)
        }
    }

    static let table = "gotunnel_nodes"

    var ruleset = Ruleset(table: Self.table)
    let plan: NodePlan
    let device: String = NodeNetworkSettings.interface
    let families: [Family]
    let lan: LANSets?
    /// Whether the kernel has the statements for sockets.
    let matchesSockets: Bool

    init(plan: NodePlan, ipv6: NodePlan? = nil, matchesSockets: Bool) {
        self.plan = plan
        self.matchesSockets = matchesSockets
        self.lan = LANSets(plan)
        self.families = [plan, ipv6].compactMap { $0.map(Family.init) }
        self.ruleset.sets = self.families.flatMap { [$0.own, $0.hosts, $0.nodes, $0.pods] }
        if let lan { self.ruleset.sets += [lan.routed] + lan.entries }
        self.addFilter()
        self.addSourceNAT()
        self.addLeakGuard()
        if plan.side == .server {
            self.addUntrackedPaths()
            self.addAliases()
            self.addGateway()
        } else {
            if plan.isRemote { self.addSteering() }
            self.addNeighbourGuard()
            if matchesSockets { self.addLinkRules() }
            self.addLastResortGuard()
            self.addLANDetourGuard()
            self.addLANLeakGuard()
        }
    }

    mutating func add(_ chain: Ruleset.Chain) { self.ruleset.chains.append(chain) }

    func each(_ rules: (Family) -> [Ruleset.Rule]) -> [Ruleset.Rule] { self.families.flatMap(rules) }

    mutating func addSet(_ name: String, _ addresses: [IPAddress], _ family: AddressFamily = .ipv4) -> Ruleset.NamedSet {
        let set = Ruleset.NamedSet(name, family, ranges: addresses.map { CIDR($0) })
        self.ruleset.sets.append(set)
        return set
    }

    var outerInterfaces: [String] { Set(self.families.flatMap(\.plan.outerInterfaces)).sorted() }

    var lookalikes: [String] { self.plan.interfaceNames.values.filter(PodInterfaces.isLookalike).sorted() }

    /// No other source than this machine's would get a reply.
    private mutating func addSourceNAT() {
        var early: [Ruleset.Rule] = []
        var late: [Ruleset.Rule] = []
        for family in self.families {
            let match: Ruleset.Rule = [.outputInterface(self.device), .family(family.plan.family)]
            if family.plan.isOrdinaryNode || family.plan.deviceAddress == nil {
                early.append(match + [.sourceNAT(family.plan.assignment.address)])
            } else {
                late += [[.outputInterface(self.device), .source(in: family.own), .return], match + [.masquerade]]
            }
        }
        if self.plan.isRemote {
            // A UDP socket that was connected by the route of last resort keeps the node address when the real route comes.
            for interface in self.outerInterfaces {
                late += self.each { [[.outputInterface(interface), .source(in: $0.own), .transport(.udp), .masquerade]] }
            }
        }
        // Before kube-proxy and the CNI. On a device without an address, their masquerading would take any interface's.
        if !early.isEmpty { self.add(.init("source_nat", .nat, .postrouting, priority: 90, early)) }
        if !late.isEmpty { self.add(.init("postrouting", .nat, .postrouting, priority: 110, late)) }
    }

    /// While a route is missing or hidden, the pods' traffic must not leave unencrypted by the default route.
    private mutating func addLeakGuard() {
        let drop = Statement.goto("drop_overlays")
        var rules: [Ruleset.Rule] = [self.device, "lo"].map { [.outputInterface($0), .return] }
        for family in self.families {
            if let fallback = family.plan.fallback.flatMap({ self.plan.interfaceNames[$0.interface] }) {
                rules.append([.outputInterface(fallback), .family(family.plan.family), .return])
            }
            rules.append([.destination(in: family.nodes), drop])
            guard self.plan.isRemote else { continue }
            rules.append([.destination(in: family.hosts), drop])
            // A CNI may announce an IPv6 address for a Node that has no such InternalIP.
            if family.plan.family == .ipv6 { rules.append([.source(in: family.own), drop]) }
        }
        if self.plan.assignment.isDualStack, self.families.count == 1 {
            let workers = Ruleset.NamedSet("nodes", .ipv6, ranges: [IPv6Address.workers])
            self.ruleset.sets.append(workers)
            rules.append([.destination(in: workers), drop])
        }
        self.add(.init("drop_overlays", AdmittedTraffic.overlays.map { $0 + [.drop] }))
        self.add(.init("leaks", .filter, .postrouting, priority: 0, rules))
    }

    // MARK: On a server

    private mutating func addUntrackedPaths() {
        // What passes between workers and other Nodes may return through another controller. Conntrack would see half of a
        // connection, and kube-proxy drops what it calls invalid.
        let forwarded: [Ruleset.Rule] = self.each {
            [
                [.destination(in: $0.own), .return], [.inputInterface(self.device), .destination(in: $0.hosts), .notrack],
                [.source(in: $0.hosts), .destination(in: $0.nodes), .notrack],
            ]
        }
        self.add(.init("forwarded", .filter, .prerouting, priority: -300, forwarded))
        // An overlay's packet inherits the mark of the one inside, for which kube-proxy would masquerade it to the device's
        // address. Calico drops it then.
        let overlays: [Ruleset.Rule] = self.each { family in
            let toWorkers: Ruleset.Rule = [.source(in: family.own), .destination(in: family.nodes)]
            return AdmittedTraffic.overlays.map { toWorkers + $0 + [.notrack] }
        }
        self.add(.init("overlays", .filter, .output, priority: -300, overlays))
    }

    /// Does what the NAT in front of this machine does for packets from outside.
    private mutating func addAliases() {
        let external = self.plan.assignment.aliases.filter { !self.plan.isOwnAddress($0) }
        guard !external.isEmpty else { return }
        let rule: Ruleset.Rule = [.inputInterface(self.device), .destination(in: self.addSet("external", external)), .redirect]
        self.add(.init("aliases", .nat, .prerouting, priority: -90, [rule]))
    }
}
