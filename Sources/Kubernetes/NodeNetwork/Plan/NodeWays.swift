import Addresses
import Netlink
import Settings
import TunnelWire

/// Which ports of each other Node a worker leaves outside the tunnel, in one address family. Pure.
///
/// A port that nobody has heard of is in the tunnel. It stays outside only if the worker has a way of its own to the address, and
/// either the Node has said that one of its own programs has the port, or it cannot say so.
struct NodeWays: Sendable {
    /// All ports of these Nodes enter the tunnel, but for their `programs`.
    private(set) var whole: [IPAddress] = []
    /// Only the admitted ports of these do.
    private(set) var partial: [IPAddress] = []
    /// Those of `partial` that have not told their programs, such as a Node without gotunnel. Pods send every port into the tunnel
    /// even so, because they have nothing to keep from before the worker joined.
    private(set) var unreported: [IPAddress] = []
    /// What the pods keep outside at those of `unreported` that a router forwards to a controller.
    private(set) var programsBehindRouters: [IPAddress: [Traffic]] = [:]
    /// What stays outside, for those of `whole` to which the worker has its own way.
    private(set) var programs: [IPAddress: [Traffic]] = [:]
    /// The same for the controllers that have yet to answer over the default route.
    private(set) var untriedPrograms: [IPAddress: [Traffic]] = [:]

    /// The UDP ports that the machine's own programs keep besides, if its links depend on a VPN. That may end at a Node, at a port
    /// that is only forwarded or has changed, and without a link the worker could never learn it.
    private(set) var vpnPorts: [IPAddress: [Traffic]] = [:]

    /// What the worker's routes and links have shown; nil while it is offline, as early at boot.
    private(set) var observed: Observations?

    struct Observations: Sendable, Equatable {
        /// The private Nodes to which the worker has its own way.
        var reached: [IPAddress] = []
        /// A machine in the worker's subnet may have these addresses too.
        var ambiguous: [IPAddress] = []
    }

    /// The kernel tries the routing rules for these Nodes' programs one by one.
    private static let reportLimit: Int = 16
    private static let dialsForEachController: Int = 8

    init(_ plan: NodePlan) {
        guard plan.input.isWorker else { return }
        let routes: [MachineFacts.OwnRoute] = plan.facts.specificRoutes
        let routed = RangeSet(routes.filter { !$0.isNull }.map(\.destination))
        let nullRouted = RangeSet(routes.filter(\.isNull).map(\.destination))
        let cluster: NodeAssignment = plan.input.assignment
        let privateNodes = Set((cluster.nonWorkers + cluster.ipv6InternalIPs.values).filter(\.isPrivateOrUniqueLocal))
        let linkEnds: Set<IPAddress> = plan.input.links.callers.union(plan.input.links.addresses)
        let reachesPrivateNodes: Bool = !privateNodes.isDisjoint(with: linkEnds.union(plan.input.learned.neighbours))
        let knowsItsWays: Bool = plan.facts.connectivity == .online && !linkEnds.isEmpty
        let earlier: Observations = knowsItsWays ? Observations() : plan.input.learned.ways
        if knowsItsWays { self.observed = Observations() }
        let controllers = Set(plan.assignment.controllers)
        let nodes: [IPAddress] = plan.otherNodes.filter { !plan.localAddresses.contains($0) }
        for node in nodes.filter(controllers.contains) + nodes.filter({ !controllers.contains($0) }) {
            let isByDefaultRoute: Bool = !routed.contains(node) && !nullRouted.contains(node)
            let hasOwnWay: Bool =
                routed.contains(node) || earlier.reached.contains(node)
                || isByDefaultRoute && (reachesPrivateNodes || !privateNodes.contains(node))
            // Two homes may both have a 192.168.1.11. A link to that address shows that it is the Node.
            let isOnLink: Bool = plan.facts.networks.interface(onLinkWith: node) != nil || earlier.ambiguous.contains(node)
            let mayBeNeighbour: Bool = isOnLink && !linkEnds.contains(node)
            if mayBeNeighbour {
                self.observed?.ambiguous.append(node)
            } else if hasOwnWay, privateNodes.contains(node) {
                self.observed?.reached.append(node)
            }
            let programs: [Traffic]? = plan.assignment.programs[node].map { plan.unadmitted($0, at: node) }
            if mayBeNeighbour {
                self.partial.append(node)
            } else if !hasOwnWay {
                self.whole.append(node)
                if isByDefaultRoute, controllers.contains(node) { self.untriedPrograms[node] = programs }
            } else if let programs, self.programs.count < Self.reportLimit {
                self.whole.append(node)
                self.programs[node] = programs
                guard plan.facts.linksByVPN || plan.input.learned.hasLinkedByVPN else { continue }
                self.vpnPorts[node] = plan.unadmitted([Traffic(.udp, 1...65_535)], at: node)
            } else {
                self.partial.append(node)
                self.unreported.append(node)
                self.programsBehindRouters[node] = plan.assignment.programsBehindRouters[node].map {
                    plan.unadmitted($0, at: node)
                }
            }
        }
    }

    /// An answer at any of these shows that the default route leads into the controllers' network.
    var worthDialling: [HostPort] {
        self.untriedPrograms.flatMap { node, programs in
            programs.filter { $0.transport == .tcp }.prefix(Self.dialsForEachController).compactMap { traffic in
                traffic.ports.flatMap { HostPort(host: .address(node), port: $0.lowerBound) }
            }
        }
    }
}

extension NodePlan {
    /// The ports of that Node's own programs that its filter does not admit.
    fileprivate func unadmitted(_ ports: ProgramPorts, at node: IPAddress) -> [Traffic] {
        func traffic(_ transport: Statement.Transport, _ ranges: [ClosedRange<UInt16>]) -> [Traffic] {
            ranges.map { PortRange($0) }.map { Traffic(transport, $0.first...$0.last) }
        }
        return self.unadmitted(traffic(.tcp, ports.tcp) + traffic(.udp, ports.udp), at: node)
    }

    fileprivate func unadmitted(_ traffic: [Traffic], at node: IPAddress) -> [Traffic] {
        let allowed: [PortRange] = self.assignment.clusterPorts + (self.assignment.portsByNode[node] ?? [])
        return (AdmittedTraffic.usual + Traffic.of(allowed)).reduce(traffic) { rest, admitted in
            rest.flatMap { $0.subtracting(admitted) }
        }
    }
}

extension [IPAddress: [Traffic]] {
    /// In an order that does not change between two plans.
    var inOrder: [(node: IPAddress, traffic: [Traffic])] {
        self.sorted { CIDR.precedes(CIDR($0.key), CIDR($1.key)) }.map { (node: $0, traffic: $1) }
    }
}
