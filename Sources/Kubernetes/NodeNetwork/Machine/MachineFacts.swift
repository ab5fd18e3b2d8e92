import Addresses
import Netlink
import Support

/// What the node network has to know of a machine, in one address family. `MachineSurvey` reads it from the kernel.
struct MachineFacts: Sendable, Equatable {
    /// A route that another program has made.
    struct OwnRoute: Sendable, Hashable {
        let destination: CIDR
        let interfaces: [String]
        let gateways: [IPAddress]

        /// Whether it is a route such as `unreachable` or `blackhole`.
        var isNull: Bool { self.interfaces.isEmpty }
        var leadsToPods: Bool { self.interfaces.contains(where: KnownInterface.leadsToPods) }
    }

    /// Where the machine's own rules lead a packet for the internet, in whichever table.
    enum DefaultRoute: Sendable {
        case present
        /// The lookup ends at a route such as `unreachable default`, so no rule of last resort applies.
        case blocked
        case missing
    }

    /// Whether the machine has a route to its servers. Without one, its routes say nothing about what it reaches by itself.
    enum Connectivity: Sendable {
        case online
        /// The facts include the routes and interfaces of the time when it was online.
        case offline
        case neverOnline
    }

    /// What follows from other programs' routing rules.
    struct OtherRules: Sendable, Equatable {
        let priorities: RulePriorities
        /// The sources for which the CNI has routes of its own to other Nodes.
        let overlaySources: [CIDR]
        /// The interfaces of those routes. Sorted.
        let overlayInterfaces: [String]
        /// The priority of a rule that would take the links' mark for its own.
        let rivalForLinkMark: UInt32?
        /// Whether there is such a rule for the mark of the device.
        let hasRivalForDeviceMark: Bool
    }

    /// A device that encapsulates packets without authenticating them: VXLAN, Geneve, or IPIP while it is up.
    struct TunnelDevice: Sendable, Equatable {
        let name: String
        /// What it takes from other machines, and sends to them.
        let traffic: Traffic
        /// The address that it sends from, if it is a VXLAN device with a fixed one.
        let source: IPAddress?
    }

    /// Of both families, and without the device.
    let networks: MachineNetworks
    /// A pod's interface that has come since the survey is missing.
    let interfaceNames: [UInt32: String]
    /// The interfaces with a default route or a gateway. Sorted.
    let routerInterfaces: [String]
    /// Of both families. Sorted by name.
    let tunnelDevices: [TunnelDevice]
    /// The bridges without a known name whose ports all lead to containers. Sorted.
    let containerBridges: [String]
    /// The routes of `cilium_host` that contain its own address, and so lead to this Node's pods.
    let ciliumPodRanges: [CIDR]
    /// The default routes, and those that overlap a `Watchlist`.
    let routes: [OwnRoute]
    let defaultRoute: DefaultRoute
    /// The address that a packet for the internet gets.
    let defaultSource: IPAddress?
    /// The links' addresses to which the kernel takes a default route, each with that route.
    let linksByDefaultRoute: [IPAddress: DefaultRouteEntry]
    /// Whether the route to a link's address leads into a VPN.
    let linksByVPN: Bool
    let connectivity: Connectivity
    let otherRules: OtherRules

    var specificRoutes: [OwnRoute] { self.routes.filter { !$0.destination.isDefault } }

    /// An uplink that is down keeps its addresses, and loses its routes and its gateway. Behind a VPN's default route, the machine
    /// still counts as online. Only for ranges on the watchlist is a missing route known to be missing.
    var subnetsOfDownUplinks: [CIDR] {
        guard self.networks.interfacesWithGateway.isEmpty else { return [] }
        let routed = Set(self.routes.flatMap(\.interfaces))
        return self.addresses.filter { !routed.contains(self.interfaceNames[$0.interface] ?? "") }.map(\.subnet)
    }

    var hasCNIWithOwnPools: Bool { self.interfaceNames.values.contains(where: KnownInterface.showsOwnPools) }
    var hasCilium: Bool { self.interfaceNames.values.contains(KnownInterface.ciliumHost) }

    /// Without the link-local ones, of which each pod's interface has one.
    var addresses: Set<MachineNetworks.Address> { self.networks.addresses.filter(\.address.isRoutable) }

    func addresses(of interface: String) -> [IPAddress] {
        self.addresses.filter { self.interfaceNames[$0.interface] == interface }.map(\.address)
    }

    /// The interfaces that send from one of these node addresses, or that have the CNI's own routes to Nodes.
    func interfacesToNodes(from nodeAddresses: [IPAddress]) -> [String] {
        self.tunnelDevices.filter { $0.source.map(nodeAddresses.contains) ?? false }.map(\.name)
            + self.otherRules.overlayInterfaces
    }

    /// While the machine is offline, keeps the routes and routers that it had before. Otherwise a Node that it reaches by
    /// `10.0.0.0/24 via 192.168.1.2` would seem to have lost that route, and packets would take another way for a moment when it
    /// returns.
    func remembering(_ earlier: MachineFacts?) -> MachineFacts {
        guard let earlier, earlier.connectivity != .neverOnline, self.connectivity != .online else { return self }
        return MachineFacts(
            networks: self.networks, interfaceNames: self.interfaceNames,
            routerInterfaces: Set(self.routerInterfaces + earlier.routerInterfaces).sorted(), tunnelDevices: self.tunnelDevices,
            containerBridges: self.containerBridges, ciliumPodRanges: self.ciliumPodRanges,
            routes: (earlier.routes + self.routes).withoutDuplicates(), defaultRoute: self.defaultRoute,
            defaultSource: self.defaultSource,
            linksByDefaultRoute: earlier.linksByDefaultRoute, linksByVPN: earlier.linksByVPN, connectivity: .offline,
            otherRules: self.otherRules)
    }
}

extension MachineNetworks {
    func has(_ address: IPAddress) -> Bool { self.addresses.contains { $0.address == address } }

    func interface(onLinkWith address: IPAddress) -> UInt32? {
        self.addresses.filter { $0.subnet.contains(address) }.map(\.interface).min()
    }

    /// The interfaces on which the main table has a gateway.
    var interfacesWithGateway: [UInt32] {
        let routers: Set<IPAddress> = self.gateways.subtracting(self.addresses.map(\.address))
        // A link-local address does not tell the interface.
        let located: [UInt32] = routers.filter { !$0.isIPv6 || $0.isRoutable }.compactMap(self.interface(onLinkWith:))
        return self.ipv6RouterInterfaces.union(located).sorted()
    }
}

extension MachineFacts.TunnelDevice {
    /// Nil for any other interface.
    init?(_ interface: Interface) {
        let ipip: Traffic? = interface.kind == "ipip" && interface.isUp ? Traffic(.ipip) : nil
        guard let traffic = interface.tunnelPort.map({ Traffic(.udp, $0...$0) }) ?? ipip else { return nil }
        self.init(name: interface.name, traffic: traffic, source: interface.vxlanSource)
    }
}
