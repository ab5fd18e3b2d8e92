import Addresses
import Netlink
import Settings
import TunnelWire

/// The nftables ruleset of the node network: what workers may reach, what enters the device, and with which source.
///
/// Interfaces are named, never numbered: a saved ruleset must load at boot, before they exist.
struct NodeRules {
    /// The plan of one address family, and its sets.
    private struct Family {
        let plan: NodePlan
        let own: Ruleset.NamedSet
        let hosts: Ruleset.NamedSet
        let nodes: Ruleset.NamedSet

        init(_ plan: NodePlan) {
            let own: [IPAddress] = [plan.assignment.address, plan.source] + plan.assignment.aliases
            self.plan = plan
            self.own = .init("own", plan.family, ranges: own.map { CIDR($0) })
            self.hosts = .init("hosts", plan.family, ranges: plan.assignment.hosts.map { CIDR($0) })
            self.nodes = .init("nodes", plan.family, ranges: plan.ranges)
        }
    }

    static let table = "gotunnel_nodes"
    /// The filter counts these by port.
    static let refusedTransports: [Statement.Transport] = [.tcp, .udp]

    /// Of Docker, Podman, libvirt, LXD and Incus.
    private static let containerBridges: [String] = ["docker*", "br-*", "podman*", "cni-podman*", "virbr*", "lxdbr*", "incusbr*"]

    static func refusedPorts(_ transport: Statement.Transport) -> Ruleset.NamedSet {
        .init(countingPorts: "refused_\(transport)")
    }

    private(set) var ruleset = Ruleset(table: Self.table)
    private let plan: NodePlan
    private let device: String = NodeNetworkSettings.interface
    private let families: [Family]

    init(plan: NodePlan, ipv6: NodePlan? = nil) {
        self.plan = plan
        self.families = [plan, ipv6].compactMap { $0.map(Family.init) }
        self.ruleset.sets = self.families.flatMap { [$0.own, $0.hosts, $0.nodes] }
        self.addFilter()
        self.addSourceNAT()
        self.addLeakGuard()
        if plan.side == .server {
            self.addUntrackedPaths()
            self.addAliases()
        } else {
            if plan.isRemote { self.addSteering() }
            self.addNeighbourGuard()
            self.addDefaultRouteGuard()
        }
    }

    private mutating func add(_ chain: Ruleset.Chain) { self.ruleset.chains.append(chain) }

    private func each(_ rules: (Family) -> [Ruleset.Rule]) -> [Ruleset.Rule] { self.families.flatMap(rules) }

    private mutating func addSet(_ name: String, _ addresses: [IPAddress], _ family: AddressFamily = .ipv4) -> Ruleset.NamedSet {
        let set = Ruleset.NamedSet(name, family, ranges: addresses.map { CIDR($0) })
        self.ruleset.sets.append(set)
        return set
    }

    private mutating func addFilter() {
        // All that a server's device delivers comes from workers.
        var admitted: [Ruleset.Rule] =
            [[.established]] + (self.plan.side == .server ? [] : self.each { [[.source(in: $0.hosts)]] })
        let ports: [Ruleset.Rule] = AdmittedTraffic.usual + AdmittedTraffic.matches(self.plan.allowedPorts)
        admitted += ports
        if self.plan.assignment.opensPodPorts { admitted += ports.compactMap(Self.beforeDNAT) }
        admitted.append([.untracked, .transport(.tcp), .tcpAcknowledgement])
        var rules: [Ruleset.Rule] = admitted.map { $0 + [.accept] }
        // A reset would end a connection of which conntrack has only misjudged one segment.
        rules.append([.transport(.tcp), .tcpAcknowledgement, .drop])
        for transport in Self.refusedTransports {
            self.ruleset.sets.append(Self.refusedPorts(transport))
            // Two rules, because the first ends if the set is full.
            rules.append([.transport(transport), .countDestinationPort(in: Self.refusedPorts(transport))])
            rules.append([.transport(transport), .reject(transport)])
        }
        self.add(.init("from_workers", rules + [[.drop]]))
        guard !self.plan.assignment.opensPodPorts else { return self.addPodPorts() }
        // After conntrack, and before DNAT changes the port.
        self.add(
            .init("prerouting", .filter, .prerouting, priority: -150, [[.inputInterface(self.device), .goto("from_workers")]]))
    }

    /// The filter runs after DNAT, because only then is it known whether a port leads to a pod.
    private mutating func addPodPorts() {
        let filter = Statement.goto("from_workers")
        let listening: [Ruleset.Rule] = self.plan.podPorts.map {
            [.transport($0.transport), .destinationPort($0.number...$0.number), .accept]
        }
        self.add(.init("to_machine", listening + [[filter]]))
        self.add(.init("input", .filter, .input, priority: -10, [[.inputInterface(self.device), .goto("to_machine")]]))
        // Servers deliver only packets for Nodes, so another destination comes from DNAT, by netfilter or by a CNI's eBPF. That
        // is a hostPort or a Service, unless it is the machine's own port forwarding.
        let own: [String] = self.plan.uplinks.compactMap { self.plan.interfaceNames[$0] } + Self.containerBridges
        let others: [Statement] =
            self.families.flatMap { [.destination(in: $0.hosts), .destination(in: $0.nodes)] } + own.map { .outputInterface($0) }
        self.add(.init("through_machine", others.map { [$0, filter] }))
        self.add(.init("to_pods", .filter, .forward, priority: -10, [[.inputInterface(self.device), .goto("through_machine")]]))
    }

    /// Nil if the rule matches no port.
    private static func beforeDNAT(_ rule: Ruleset.Rule) -> Ruleset.Rule? {
        guard case .destinationPort(let ports)? = rule.last else { return nil }
        return [Statement.destinationNAT] + Array(rule.dropLast(1)) + [Statement.originalDestinationPort(ports)]
    }

    /// No other source than this machine's would get a reply.
    private mutating func addSourceNAT() {
        var (early, late): ([Ruleset.Rule], [Ruleset.Rule]) = ([], [])
        for family in self.families {
            let match: Ruleset.Rule = [.outputInterface(self.device), .family(family.plan.family)]
            if family.plan.isOrdinaryNode || family.plan.deviceAddress == nil {
                early.append(match + [.sourceNAT(family.plan.assignment.address)])
            } else {
                late += [[.outputInterface(self.device), .source(in: family.own), .return], match + [.masquerade]]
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

    // MARK: On a worker

    /// Marks the packets for hosts that the routing rules cannot decide: a connection to a Service, whose source was chosen for
    /// the ClusterIP, and one to an admitted port of a host that the worker also reaches by itself. A connection keeps the path
    /// on which it began.
    private mutating func addSteering() {
        let enter = Statement.goto("into_device")
        // After DNAT and IPVS. Interception comes later, and replaces the mark for the apiserver.
        var entry: [Ruleset.Rule] = []
        var new: [Ruleset.Rule] = AdmittedTraffic.usual + AdmittedTraffic.matches(self.plan.assignment.clusterPorts)
        for plan in self.families.map(\.plan) {
            entry.append([.destination(in: self.addSet("routed", plan.routedHosts, plan.family)), .goto("to_hosts")])
            new.append([.destination(in: self.addSet("tunnelled", plan.tunnelledHosts, plan.family))])
            let groups = Dictionary(grouping: plan.routedHosts) { plan.assignment.hostPorts[$0] ?? [] }
            for (index, group) in groups.sorted(by: { "\($0.value[0])" < "\($1.value[0])" }).enumerated() where !group.key.isEmpty
            {
                let match: Ruleset.Rule = [.destination(in: self.addSet("allowing_\(index)", group.value, plan.family))]
                new += AdmittedTraffic.matches(group.key).map { match + $0 }
            }
        }
        var known: [Ruleset.Rule] = self.each {
            [
                [.source(in: $0.own), .return], [.answeredAt($0.own, isReply: false), enter],
                [.answeredAt($0.own, isReply: true), enter],
            ]
        }
        // Conntrack takes a connection for new that is older than itself, such as the SSH session in which join runs.
        known += [[.transport(.tcp), .tcpAcknowledgement, .return], [.unanswered, .goto("new_to_hosts")]]
        self.add(.init("into_device", [[.mergeMark(self.plan.mark, keeping: NodePlan.kubeProxyMark)]]))
        self.add(.init("new_to_hosts", new.map { $0 + [enter] }))
        self.add(.init("to_hosts", [[.mark(NodePlan.linkMark(self.plan.intercept)), .return]] + known))
        self.add(.init("output", .route, .output, priority: -95, entry))
        self.add(.init("from_pods", .filter, .prerouting, priority: -95, entry))
    }

    /// A neighbour that routes through this machine would be masqueraded as the worker. It may only use Services.
    private mutating func addNeighbourGuard() {
        var rules: [Ruleset.Rule] = [[.established, .return], [.destinationNAT, .return]]
        for uplink in self.plan.uplinks.compactMap({ self.plan.interfaceNames[$0] }) {
            rules.append([.outputInterface(self.device), .inputInterface(uplink), .drop])
        }
        self.add(.init("forward", .filter, .forward, priority: 0, rules))
    }

    /// Where the device has the default route, all but Nodes and Services fail at once, as they did without that route.
    private mutating func addDefaultRouteGuard() {
        let entry: [Ruleset.Rule] = self.families.map(\.plan).filter(\.hasDefaultRoute).map {
            [.outputInterface(self.device), .family($0.family), .unanswered, .goto("unrouted")]
        }
        guard !entry.isEmpty else { return }
        // In the hook `output`, a packet still has the interface that it had before DNAT or interception.
        var rules: [Ruleset.Rule] = [[.destinationNAT, .return], [.mark(self.plan.intercept.mark), .return]]
        rules += self.each { [[.destination(in: $0.nodes), .return], [.destination(in: $0.hosts), .return]] }
        // An ICMPv6 error would end a connection attempt only at its first retransmission.
        rules += [[.family(.ipv6), .transport(.tcp), .reject(.tcp)], [.rejectAsUnrouted]]
        self.add(.init("unrouted", rules))
        self.add(.init("default_output", .filter, .output, priority: 0, entry))
        self.add(.init("default_forward", .filter, .forward, priority: 0, entry))
    }
}
