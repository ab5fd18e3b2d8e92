import Addresses
import Settings

/// The nftables ruleset of the node network: what workers may reach, and which source leaves by the device.
struct NodeRules {
    static let table = "gotunnel_nodes"

    /// Flannel's and Cilium's VXLAN, Calico's VXLAN, and Geneve.
    private static let overlayPorts = [8_472, 4_789, 6_081]
    /// BGP, Cilium's health checks, Typha, the apiserver and the kubelet.
    private static let nodePorts = [179, 4_240, 5_473, 6_443, 10_250]
    /// They lead to pods, which the overlay reaches anyway.
    private static let serviceNodePorts = 30_000...32_767

    let plan: NodePlan
    let allowedPorts: [PortRange]

    var ruleset: Ruleset {
        let (device, assignment) = (NodeNetworkSettings.interface, self.plan.assignment)
        let own = Ruleset.NamedSet("own", .ipv4, ranges: [CIDR(assignment.address), CIDR(self.plan.source)])
        let hosts = Ruleset.NamedSet("hosts", .ipv4, ranges: assignment.hosts.map { CIDR($0) })
        let nodes = Ruleset.NamedSet("nodes", .ipv4, ranges: self.plan.ranges)
        let isServer = self.plan.side == .server
        // All that a server's device delivers comes from workers.
        let trusted: [Ruleset.Rule] = isServer ? [] : [[.source(in: hosts), .accept]]
        var chains: [Ruleset.Chain] = [
            .init("from_workers", [[.established, .accept]] + trusted + self.admitted.map { $0 + [.accept] } + [[.drop]]),
            // After conntrack, and before DNAT changes the port.
            .init("prerouting", .filter, .prerouting, priority: -150, [[.inputInterface(device), .goto("from_workers")]]),
            // After kube-proxy and the CNI. No other source would get a reply.
            .init(
                "postrouting", .nat, .postrouting, priority: 110,
                [[.outputInterface(device), .source(in: own), .return], [.outputInterface(device), .masquerade]]),
        ]
        if isServer {
            // What passes between workers and other Nodes may return through another controller. Conntrack would see half of
            // a connection, and kube-proxy drops what it calls invalid.
            let forwarded: [Ruleset.Rule] = [
                [.destination(in: own), .return], [.inputInterface(device), .destination(in: hosts), .notrack],
                [.source(in: hosts), .destination(in: nodes), .notrack],
            ]
            chains.append(.init("forwarded", .filter, .prerouting, priority: -300, forwarded))
            // An overlay's packet inherits the mark of the one inside, for which kube-proxy would masquerade it to the device's
            // address. Calico drops it then.
            let overlays: [Ruleset.Rule] = Self.overlays.map {
                [Statement.source(in: own), .destination(in: nodes)] + $0 + [.notrack]
            }
            chains.append(.init("overlays", .filter, .output, priority: -300, overlays))
        } else {
            // The source was chosen for the ClusterIP, so the routing rules cannot tell this from a reply. Interception comes
            // later, and replaces the mark for the apiserver.
            let toService: Ruleset.Rule = [.destinationNAT, .destination(in: hosts), .setMark(self.plan.mark)]
            chains.append(.init("output", .route, .output, priority: -95, [toService]))
            // A neighbour that routes through this machine would be masqueraded as the worker. It may only use Services.
            let neighbours = self.plan.uplinks.map { [Statement.outputInterface(device), .inputInterfaceIndex($0), .drop] }
            chains.append(
                .init(
                    "forward", .filter, .forward, priority: 0,
                    [[.established, .return], [.destinationNAT, .return]] + neighbours))
        }
        return Ruleset(table: Self.table, sets: [own, hosts] + (isServer ? [nodes] : []), chains: chains)
    }

    private static var overlays: [Ruleset.Rule] {
        Self.overlayPorts.map { [Statement.transport(.udp), .destinationPort($0...$0)] } + [[.transport(.ipip)]]
    }

    private var admitted: [Ruleset.Rule] {
        let both = [Self.serviceNodePorts] + self.allowedPorts.map { $0.first...$0.last }
        let udp = both.map { [Statement.transport(.udp), .destinationPort($0)] }
        let tcp = (Self.nodePorts.map { $0...$0 } + both).map { [Statement.transport(.tcp), .destinationPort($0)] }
        return Self.overlays + udp + tcp + [[.transport(.icmp)], [.untracked, .transport(.tcp), .tcpAcknowledgement]]
    }
}
