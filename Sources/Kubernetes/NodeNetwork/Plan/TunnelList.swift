import Addresses
import Netlink
import Settings

/// The one answer to "does this enter the tunnel?", in one address family. Routes, routing rules, marks, the guard and the rows of
/// `gotunnelctl routes` are all printed from it. Pure.
struct TunnelList: Sendable {
    enum Reason: Sendable, Equatable {
        case nodeCIDR
        /// The usual Node. Every port enters the tunnel, but for its `programs`.
        case wholeNodes
        /// Every Node admits these ports. They count for a Node of which `NodeWays` knows too little to take the others.
        case allNodes
        /// Further ports that only some Nodes admit.
        case someNodes
        /// Nodes whose InternalIP is also the address of one of this machine's gateways, such as 192.168.1.1. The gateway must
        /// stay reachable, so only overlays enter the device, and packets whose source is already the node address.
        case routers
        /// What a worker on trial reaches from its node address, and from no other.
        case trial
        case lanHost(LANHost)
    }

    enum Selection: Sendable, Equatable {
        case everything
        case only([Traffic])
    }

    enum Way: Sendable {
        case tunnel
        /// New connections take the tunnel only if the machine has no route at all.
        case defaultRoute
    }

    struct Entry: Sendable {
        let reason: Reason
        let ranges: [CIDR]
        let selection: Selection
        var way: Way = .tunnel
        /// Further parts of the entry, which keep a specific route of the machine's own.
        var keptRanges: [CIDR] = []

        /// Each rule matches a part of the selection.
        var matches: [Ruleset.Rule] { if case .only(let traffic) = self.selection { traffic.map(\.match) } else { [[]] } }

        var traffic: [Traffic] { if case .only(let traffic) = self.selection { traffic } else { [] } }

        var lanHost: LANHost? { if case .lanHost(let host) = self.reason { host } else { nil } }
    }

    /// Traffic that keeps the machine's own route although an entry selects it, so that no setting can keep a worker from linking.
    struct Exemption: Sendable, Equatable {
        enum Target: Sendable, Equatable {
            /// Port 53, because the worker may have to resolve a server's name before it has a link. A query for the cluster's
            /// DNS has had DNAT, and is not exempt.
            case dns
            /// The addresses and ports of the links, as far as an entry has those addresses.
            case endpoints([HostPort])
            /// This TCP port at every Node, because a proxy on this machine resolves a server's name by itself.
            case nodePort(Int)
        }

        enum Senders: Sendable {
            case machine
            /// A proxy on this machine may run in a container.
            case machineAndContainers
        }

        let target: Target
        let senders: Senders
    }

    /// A packet belongs in the tunnel if any entry selects it. None is empty.
    let entries: [Entry]
    let exemptions: [Exemption]
    let ways: NodeWays
    /// By the other address to which overlays send a Node's packets, the address by which the tunnel knows that Node.
    let announced: [IPAddress: IPAddress]

    init(_ plan: NodePlan) {
        self.ways = NodeWays(plan)
        var entries: [Entry] = [
            Entry(reason: .nodeCIDR, ranges: plan.input.isUntouched ? [] : plan.ranges, selection: .everything)
        ]
        if plan.input.isOnTrial {
            let nodes: [CIDR] = plan.otherNodes.filter { !plan.facts.networks.has($0) }.map { CIDR($0) }
            entries.append(
                Entry(reason: .trial, ranges: (plan.input.isUntouched ? plan.ranges : []) + nodes, selection: .only([])))
        }
        if plan.input.isWorker { entries += Self.nodes(of: plan, self.ways) + Self.lanHosts(of: plan) }
        self.entries = entries.filter { !$0.ranges.isEmpty || !$0.keptRanges.isEmpty }
        self.exemptions = plan.input.isWorker ? Self.exemptions(from: entries, plan) : []
        let carried: RangeSet = Self.nodeAddresses(in: entries)
        self.announced = plan.assignment.announced.filter { announced, node in
            carried.contains(node) && node != plan.assignment.address && !plan.facts.networks.has(announced)
        }
    }

    /// The Nodes to which an overlay's packets take the tunnel.
    var carriedNodes: RangeSet { Self.nodeAddresses(in: self.entries) }

    private static func nodeAddresses(in entries: [Entry]) -> RangeSet {
        RangeSet(entries.filter { [.nodeCIDR, .allNodes, .routers].contains($0.reason) }.flatMap(\.ranges))
    }

    var exemptEndpoints: [HostPort] {
        self.exemptions.flatMap { if case .endpoints(let endpoints) = $0.target { endpoints } else { [HostPort]() } }
    }

    /// The entries of `lan_hosts` to which new connections take the tunnel.
    var carriedLANHosts: [(host: LANHost, entry: Entry)] {
        self.entries.filter { $0.way == .tunnel && !$0.ranges.isEmpty }.compactMap { entry in entry.lanHost.map { ($0, entry) } }
    }

    func ranges(_ reason: Reason) -> [CIDR] { self.entries.filter { $0.reason == reason }.flatMap(\.ranges) }

    /// The entries for which only conntrack can tell a new connection from a reply to one that came in by the machine's network.
    var steered: [Entry] { self.entries.filter { $0.reason != .nodeCIDR } }

    private static func exemptions(from entries: [Entry], _ plan: NodePlan) -> [Exemption] {
        var exemptions: [Exemption] = [Exemption(target: .dns, senders: .machine)]

        let links: NodeInput.Links = plan.input.links
        let hasLocalProxy: Bool = !links.localProxies(plan).isEmpty
        let dialers: Exemption.Senders = hasLocalProxy ? .machineAndContainers : .machine
        let listed = RangeSet(entries.flatMap { $0.ranges + $0.keptRanges })
        let upstreams: [HostPort] = plan.input.proxyUpstreams.compactMap { HostPort(host: .address($0.address), port: $0.port) }
        let endpoints: [HostPort] = (links.endpoints + upstreams.sorted { $0.description < $1.description })
            .filter { $0.address.map(listed.contains) ?? false }
        if !endpoints.isEmpty { exemptions.append(Exemption(target: .endpoints(endpoints), senders: dialers)) }
        guard hasLocalProxy else { return exemptions }
        let portsOfNames: [Int] = Set(links.servers.filter { $0.address == nil }.map(\.port)).sorted()
        return exemptions + portsOfNames.map { Exemption(target: .nodePort($0), senders: dialers) }
    }

    private static func nodes(of plan: NodePlan, _ ways: NodeWays) -> [Entry] {
        let candidates: [IPAddress] = plan.otherNodes
        let nodes: [IPAddress] = candidates.filter { !plan.localAddresses.contains($0) }
        let routers: [IPAddress] = candidates.filter { plan.localAddresses.contains($0) && !plan.facts.networks.has($0) }
        func entry(_ reason: Reason, _ addresses: [IPAddress], _ selection: Selection) -> Entry {
            Entry(reason: reason, ranges: addresses.map { CIDR($0) }, selection: selection)
        }
        let byPorts: [Set<PortRange>: [IPAddress]] = Dictionary(grouping: ways.partial) { plan.assignment.portsByNode[$0] ?? [] }
        let particular: [Entry] = byPorts.filter { !$0.key.isEmpty }.map { entry(.someNodes, $1, .only(Traffic.of($0))) }
        return [
            entry(.wholeNodes, ways.whole, .only(Self.carriedTransports(plan.family).map { Traffic($0) })),
            entry(.allNodes, nodes, .only(AdmittedTraffic.usual + Traffic.of(plan.assignment.clusterPorts))),
            entry(.routers, routers, .only(plan.possibleOverlayTraffic)),
        ] + particular.sorted { CIDR.precedes($0.ranges[0], $1.ranges[0]) }
    }

    /// What a cluster sends to a Node. No filter admits the others, such as the ESP of a VPN that ends there.
    static func carriedTransports(_ family: AddressFamily) -> [Statement.Transport] {
        [.tcp, .udp, .sctp] + (family == .ipv4 ? [.icmp, .ipip] : [.icmpv6])
    }

    /// The entries of `lan_hosts`, less the addresses of Nodes and of this machine. If 10.0.0.0/24 is listed, the Node 10.0.0.11
    /// still admits only what its own filter does.
    private static func lanHosts(of plan: NodePlan) -> [Entry] {
        let addresses: [IPAddress] = plan.machines + plan.facts.networks.addresses.map(\.address)
        let excluded: [CIDR] = plan.assignment.ranges + addresses.map { CIDR($0) }
        let routed = RangeSet(plan.facts.specificRoutes.map(\.destination) + plan.facts.subnetsOfDownUplinks)
        let isBesideControllers: Bool = Self.linksOnlyWithinTheirNetwork(plan)
        return plan.assignment.lanHosts.map { host in
            let parts: [CIDR] = host.range.subtracting(excluded)
            return Entry(
                reason: .lanHost(host), ranges: parts.flatMap { $0.subtracting(routed.intersection($0)) },
                selection: .only(Traffic.of(host.ports)),
                way: host.range.network.isPrivate && !isBesideControllers ? .tunnel : .defaultRoute,
                keptRanges: parts.flatMap(routed.intersection))
        }
    }

    /// Guesses whether the worker's default route leads into the controllers' network. It then reaches LAN hosts by that route.
    ///
    /// A worker at 10.0.2.7 dials only 10.0.0.11, and that controller has answered over `default via 10.0.2.1`. So the same route
    /// presumably reaches the NAS 10.0.0.50. If it does not, the packets for the NAS leave unencrypted and get no answer. The
    /// opposite mistake only costs a detour through a controller, so the evidence must be strong:
    ///
    /// - All servers' addresses are private, and there is no proxy. With 203.0.113.11 beside it, 10.0.0.11 may never have
    ///   answered.
    /// - The answer came over the present default route. When a laptop's VPN goes down, a default route still covers 10.0.0.11,
    ///   but that one leads to the provider.
    private static func linksOnlyWithinTheirNetwork(_ plan: NodePlan) -> Bool {
        let links: NodeInput.Links = plan.input.links
        let arePrivate: Bool = links.servers.allSatisfy { $0.address?.isPrivateOrUniqueLocal ?? false }
        let network = RangeSet(plan.assignment.nonWorkers.map { CIDR($0) } + plan.assignment.lanHosts.map(\.range))
        guard links.proxies.isEmpty, arePrivate else { return false }
        return plan.facts.linksByDefaultRoute.contains { address, route in
            network.contains(address) && route == plan.input.learned.provenDefaultRoute
        }
    }
}

extension TunnelList {
    /// Returns a test for the UDP flows that conntrack must forget, because NAT chose their source before the list changed.
    ///
    /// A pod's flow to 10.0.0.50 that began before `lan_hosts` listed that address is masqueraded to the worker's LAN address,
    /// which is of no use in the tunnel. Each further datagram keeps the entry alive, so the flow would never recover. The same
    /// holds for a flow from the node address to a destination that now has a route of the machine's own.
    func isStale(ownAddresses: [IPAddress]) -> (Conntrack.DatagramFlow) -> Bool {
        let kept = RangeSet(self.entries.flatMap(\.keptRanges))
        let carried: [(ranges: RangeSet, entry: Entry)] = self.entries.filter { $0.way == .tunnel }.map {
            (RangeSet($0.ranges), $0)
        }
        return { flow in
            if ownAddresses.contains(flow.source) { return kept.contains(flow.destination) }
            let programs: [Traffic] = self.ways.programs[flow.destination] ?? []
            guard !programs.contains(where: { $0.includes(udpPort: flow.port) }) else { return false }
            return carried.contains { $0.ranges.contains(flow.destination) && $0.entry.selects(udpPort: flow.port) }
        }
    }
}

extension TunnelList.Entry {
    fileprivate func selects(udpPort port: Int) -> Bool {
        self.selection == .everything || self.traffic.contains { $0.includes(udpPort: port) }
    }
}
