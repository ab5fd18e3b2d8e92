import Addresses
import Netlink
import Settings

/// The nftables ruleset of the node network: what workers may reach, what enters the device, and with which source.
///
/// Interfaces are named, never numbered: a saved ruleset must load at boot, before they exist.
struct NodeRules {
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
    private let own: Ruleset.NamedSet
    private let hosts: Ruleset.NamedSet
    private let nodes: Ruleset.NamedSet

    init(plan: NodePlan) {
        let own: [IPAddress] = [plan.assignment.address, plan.source] + plan.assignment.aliases
        self.plan = plan
        self.own = .init("own", .ipv4, ranges: own.map { CIDR($0) })
        self.hosts = .init("hosts", .ipv4, ranges: plan.assignment.hosts.map { CIDR($0) })
        self.nodes = .init("nodes", .ipv4, ranges: plan.ranges)
        self.ruleset.sets = [self.own, self.hosts, self.nodes]
        self.addFilter()
        if plan.isOrdinaryNode { self.addSourceNAT() } else { self.addMasquerading() }
        self.addLeakGuard()
        if plan.side == .server {
            self.addUntrackedPaths()
            self.addAliases()
        } else {
            if plan.isRemote { self.addSteering() }
            self.addNeighbourGuard()
        }
    }

    private mutating func add(_ chain: Ruleset.Chain) { self.ruleset.chains.append(chain) }

    private mutating func addSet(_ name: String, _ addresses: [IPAddress], _ family: AddressFamily = .ipv4) -> Ruleset.NamedSet {
        let set = Ruleset.NamedSet(name, family, ranges: addresses.map { CIDR($0) })
        self.ruleset.sets.append(set)
        return set
    }

    private mutating func addFilter() {
        // All that a server's device delivers comes from workers.
        var admitted: [Ruleset.Rule] = self.plan.side == .server ? [[.established]] : [[.established], [.source(in: self.hosts)]]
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
        let others: [Statement] = [.destination(in: self.hosts), .destination(in: self.nodes)] + own.map { .outputInterface($0) }
        self.add(.init("through_machine", others.map { [$0, filter] }))
        self.add(.init("to_pods", .filter, .forward, priority: -10, [[.inputInterface(self.device), .goto("through_machine")]]))
    }

    /// Nil if the rule matches no port.
    private static func beforeDNAT(_ rule: Ruleset.Rule) -> Ruleset.Rule? {
        guard case .destinationPort(let ports)? = rule.last else { return nil }
        return [Statement.destinationNAT] + Array(rule.dropLast(1)) + [Statement.originalDestinationPort(ports)]
    }

    /// After kube-proxy and the CNI. No other source would get a reply.
    private mutating func addMasquerading() {
        let rules: [Ruleset.Rule] = [
            [.outputInterface(self.device), .source(in: self.own), .return], [.outputInterface(self.device), .masquerade],
        ]
        self.add(.init("postrouting", .nat, .postrouting, priority: 110, rules))
    }

    /// Before kube-proxy and the CNI. On a device without an address, their masquerading would take any interface's.
    private mutating func addSourceNAT() {
        let rule: Ruleset.Rule = [.outputInterface(self.device), .sourceNAT(self.plan.assignment.address)]
        self.add(.init("postrouting", .nat, .postrouting, priority: 90, [rule]))
    }

    /// While a route is missing or hidden, the pods' traffic must not leave unencrypted by the default route.
    private mutating func addLeakGuard() {
        let fallback: String? = self.plan.fallback.flatMap { self.plan.interfaceNames[$0.interface] }
        var rules: [Ruleset.Rule] = [self.device, "lo", fallback].compactMap { $0.map { [.outputInterface($0), .return] } }
        rules.append([.destination(in: self.nodes), .goto("drop_overlays")])
        if self.plan.isRemote { rules.append([.destination(in: self.hosts), .goto("drop_overlays")]) }
        if let address = self.plan.uniqueLocalAddress {
            rules.insert([.source(in: self.addSet("own", [address], .ipv6)), .goto("drop_overlays")], at: 0)
        }
        self.add(.init("drop_overlays", AdmittedTraffic.overlays.map { $0 + [.drop] }))
        self.add(.init("leaks", .filter, .postrouting, priority: 0, rules))
    }

    // MARK: On a server

    private mutating func addUntrackedPaths() {
        // What passes between workers and other Nodes may return through another controller. Conntrack would see half of a
        // connection, and kube-proxy drops what it calls invalid.
        let forwarded: [Ruleset.Rule] = [
            [.destination(in: self.own), .return], [.inputInterface(self.device), .destination(in: self.hosts), .notrack],
            [.source(in: self.hosts), .destination(in: self.nodes), .notrack],
        ]
        self.add(.init("forwarded", .filter, .prerouting, priority: -300, forwarded))
        // An overlay's packet inherits the mark of the one inside, for which kube-proxy would masquerade it to the device's
        // address. Calico drops it then.
        let toWorkers: Ruleset.Rule = [.source(in: self.own), .destination(in: self.nodes)]
        self.add(
            .init("overlays", .filter, .output, priority: -300, AdmittedTraffic.overlays.map { toWorkers + $0 + [.notrack] }))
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
        let routed = self.addSet("routed", self.plan.routedHosts)
        var new: [Ruleset.Rule] = [[.destination(in: self.addSet("tunnelled", self.plan.tunnelledHosts))]]
        new += AdmittedTraffic.usual + AdmittedTraffic.matches(self.plan.assignment.clusterPorts)
        let groups = Dictionary(grouping: self.plan.routedHosts) { self.plan.assignment.hostPorts[$0] ?? [] }
        for (index, group) in groups.sorted(by: { "\($0.value[0])" < "\($1.value[0])" }).enumerated() where !group.key.isEmpty {
            let match: Ruleset.Rule = [.destination(in: self.addSet("allowing_\(index)", group.value))]
            new += AdmittedTraffic.matches(group.key).map { match + $0 }
        }
        let known: [Ruleset.Rule] = [
            [.source(in: self.own), .return], [.answeredAt(self.own, isReply: false), enter],
            [.answeredAt(self.own, isReply: true), enter],
            // Conntrack takes a connection for new that is older than itself, such as the SSH session in which join runs.
            [.transport(.tcp), .tcpAcknowledgement, .return], [.unanswered, .goto("new_to_hosts")],
        ]
        self.add(.init("into_device", [[.mergeMark(self.plan.mark, keeping: NodePlan.kubeProxyMark)]]))
        self.add(.init("new_to_hosts", new.map { $0 + [enter] }))
        self.add(.init("to_hosts", known))
        // After DNAT and IPVS. Interception comes later, and replaces the mark for the apiserver.
        let entry: [Ruleset.Rule] = [[.destination(in: routed), .goto("to_hosts")]]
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
}
