import Addresses
import Netlink
import Settings
import TunnelWire

/// Decides what one machine of the node network reaches through its device, in one address family. Pure.
package struct NodePlan: Sendable {
    package enum Side: Sendable, Equatable {
        case server
        /// With the ports and the known addresses at which the client dials its servers and its proxy.
        /// - Parameter hasOtherWay: it may link without a route to any of those, as a dialled worker does.
        case worker(linkPorts: Set<Int>, linkAddresses: Set<IPAddress> = [], hasOtherWay: Bool = false)
    }

    private(set) var assignment: NodeAssignment
    /// Behind a proxy with fake IPs, `assignment` has only the part of these that is in use.
    private(set) var wholeRanges: [CIDR]
    let side: Side
    let intercept: InterceptSettings
    /// The device itself is not among them.
    let host: HostNetworks
    /// `allow_ports` of this machine's own file.
    var ownPorts: [PortRange] = []
    /// Where its host-network pods listen, if the cluster opens those ports.
    var podPorts: [TransportPort] = []
    /// The sources for which the CNI has routes of its own to other Nodes.
    var overlaySources: [CIDR] = []
    /// By host, the prefix length of the route that this machine has to it without the device.
    var ownRoutes: [IPAddress: Int] = [:]
    /// The hosts for which a route of this machine says `unreachable`, `prohibit` or `blackhole`.
    var blockedHosts: Set<IPAddress> = []
    /// Whether the machine's own rules lead to a default route of this family, in whichever table and for any source.
    var hasOwnDefaultRoute: Bool = true
    /// Whether they end at a route such as `unreachable default` instead, so that no rule of last resort applies.
    var isDefaultRouteBlocked: Bool = false
    /// False while its uplink is down. Its routes then say nothing about what it reaches by itself.
    var isOnline: Bool = true
    /// The interfaces of its default routes, in any table, and of its routes to the servers.
    var exits: Set<UInt32> = []
    /// The parts of `node_cidr` to which it has routes of its own, as through a VPN.
    var routedNetworks: [CIDR] = []
    /// The destinations of its own routes that overlap `lan_hosts`, other than default routes.
    var routesOverLANHosts: [CIDR] = []
    /// The priority of another program's routing rule that would take the links' mark for its own.
    var rivalForLinkMark: UInt32?
    /// Whether there is such a rule for `mark`.
    var hasRivalForMark: Bool = false
    /// Set while an ordinary Node has no link to a server: its device then leads only to these workers, with which it has direct
    /// links. All others are left to the fallback.
    var remainingPeers: [NodeAddress]?
    var podRanges = OwnPodRanges()
    var interfaceNames: [UInt32: String] = [:]
    var priorities = RulePriorities()

    /// Where proxies such as sing-box and Clash take their fake IPs from by default.
    private static let fakeIPs = CIDR(around: IPAddress(ipv4: 0xC612_0000), length: 15)

    package init(_ assignment: NodeAssignment, side: Side, intercept: InterceptSettings, host: HostNetworks) {
        var routed: NodeAssignment = assignment
        if case .worker(_, let links, _) = side, !assignment.usedRanges.isEmpty,
            links.contains(where: { link in Self.fakeIPs.contains(link) || assignment.ranges.contains { $0.contains(link) } })
        {
            // The proxy answers every name with such an address, so all of node_cidr would take half of the internet away.
            routed.ranges = assignment.usedRanges
        }
        self.assignment = routed
        self.side = side
        self.intercept = intercept
        self.host = host
        self.wholeRanges = assignment.ranges
    }

    var family: AddressFamily { AddressFamily(self.assignment.address) }

    /// The plan for IPv6 beside this one; nil if the machine has no address for that.
    var ipv6: NodePlan? {
        guard let assignment = self.assignment.ipv6 else { return nil }
        var plan: NodePlan = self
        plan.assignment = assignment
        plan.wholeRanges = assignment.ranges
        plan.overlaySources = []
        plan.routedNetworks = []
        return plan
    }

    /// A Node beside the controllers. Its device leads only to the workers.
    var isOrdinaryNode: Bool { self.side != .server && self.assignment.isHost }
    /// Whether it reaches the hosts through the device.
    var isRemote: Bool { self.side != .server && !self.assignment.isHost }

    /// Why the machine cannot have its address; nil if it can.
    package var problem: String? {
        let address: IPAddress = self.assignment.address
        guard self.isOrdinaryNode else {
            return Self.overlap(of: CIDR(address), with: self.host).map { "the node address \($0)" }
        }
        return self.isOwnAddress(address)
            ? nil : "this machine does not have \(address); join with an invitation from gotunnelctl invite --replace --node-ip"
    }

    /// Nil if the range is clear of the host's networks.
    package static func overlap(of range: CIDR, with host: HostNetworks) -> String? {
        host.ranges.filter(range.overlaps).min { $0.length < $1.length }.map {
            "\(range) overlaps this machine's network \($0); choose another node_cidr"
        }
    }

    /// Flannel and Calico look for the interface that has the InternalIP, and must go on finding an ordinary Node's own. Cilium
    /// instead ignores a device without an address, and would neither masquerade on it nor serve NodePorts.
    var deviceAddress: IPAddress? {
        guard self.family == .ipv4 else { return self.isRemote ? self.assignment.address : nil }
        return self.isOrdinaryNode && !self.interfaceNames.values.contains("cilium_host") ? nil : self.assignment.address
    }

    var linkAddresses: Set<IPAddress> { if case .worker(_, let addresses, _) = self.side { addresses } else { [] } }

    /// What stays outside the device although it is in `node_cidr`.
    var exclusions: [CIDR] {
        let vacant: [CIDR] = self.routedNetworks.filter { !self.mayHaveNodes(in: $0) }
        return Array(self.host.ranges) + vacant + self.linkAddresses.map { CIDR($0) }
    }

    func mayHaveNodes(in range: CIDR) -> Bool {
        let used: [CIDR] = self.assignment.usedRanges
        return used.isEmpty || used.contains(where: range.overlaps) || self.assignment.hosts.contains(where: range.contains)
    }

    var ranges: [CIDR] {
        let exclusions = self.exclusions
        return self.assignment.ranges.flatMap { $0.subtracting(exclusions) }
    }

    /// What this machine's filter admits besides the usual ports.
    var allowedPorts: [PortRange] { self.assignment.clusterPorts + self.ownPorts }

    /// The hosts that a worker reaches through the device, besides those in `ranges`.
    var routedHosts: [IPAddress] {
        guard self.isRemote else { return [] }
        return self.assignment.hosts.filter { !self.isHostsOwn($0) && !self.isInRanges($0) }
    }

    /// The routed hosts for which all traffic enters the device. The worker may have reached the others before it joined, and
    /// must not lose them, so for those only the admitted ports do.
    ///
    /// A default route is taken to lead to a private address only if the links themselves go to a host. A host that the
    /// machine would reach once it has a default route is left to the last resort, so that it is not lost if no daemon runs then.
    var tunnelledHosts: [IPAddress] {
        guard self.isOnline else { return [] }
        let privateHosts = Set(self.assignment.hosts.filter { $0.isPrivate || $0.isUniqueLocal })
        let dialsHost: Bool = !self.linkAddresses.isDisjoint(with: privateHosts)
        return self.routedHosts.filter { host in
            let isBeyondDefaultRoute: Bool = privateHosts.contains(host) && !dialsHost
            if let length = self.ownRoutes[host] { return length <= 1 && isBeyondDefaultRoute }
            return isBeyondDefaultRoute || self.hasOwnDefaultRoute || self.blockedHosts.contains(host)
        }
    }

    func isInRanges(_ address: IPAddress) -> Bool { self.assignment.ranges.contains { $0.contains(address) } }

    /// Without the link-local ones, of which each pod's interface has one.
    var ownAddresses: Set<HostNetworks.Address> { self.host.addresses.filter(\.address.isRoutable) }

    func isOwnAddress(_ address: IPAddress) -> Bool { self.host.addresses.contains { $0.address == address } }

    func isHostsOwn(_ address: IPAddress) -> Bool { self.host.gateways.contains(address) || self.isOwnAddress(address) }

    func interface(onLinkWith address: IPAddress) -> UInt32? {
        self.host.addresses.filter { $0.subnet.contains(address) }.map(\.interface).min()
    }

    /// The interfaces that lead to a router, and so to other machines rather than to pods.
    var uplinks: [UInt32] {
        let routers = self.host.gateways.subtracting(self.host.addresses.map(\.address)).filter { !$0.isIPv6 || $0.isRoutable }
        return self.host.ipv6Uplinks.union(routers.compactMap(self.interface(onLinkWith:))).sorted()
    }

    /// The `uplinks`, and the `exits` without a router, such as a PPP line's or a VPN's. Sorted.
    var outerInterfaces: [String] {
        self.exits.union(self.uplinks).compactMap { self.interfaceNames[$0] }.filter { !PodInterfaces.includes($0) }
            .sorted()
    }

    /// The controller that carries the packets of a server or an ordinary Node while its device has no carrier.
    var fallback: (gateway: IPAddress, interface: UInt32)? {
        self.assignment.fallbacks.lazy.filter { !self.isOwnAddress($0) }
            .compactMap { gateway in self.interface(onLinkWith: gateway).map { (gateway, $0) } }.first
    }

    /// The source of a server's own packets. Calico drops tunnelled packets from any other address than a Node's.
    var source: IPAddress {
        self.assignment.internalIP.flatMap { own in self.host.addresses.contains { $0.address == own } ? own : nil }
            ?? self.assignment.address
    }
}
