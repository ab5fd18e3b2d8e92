import Addresses
import Netlink
import Support

/// What the node network has to know of a machine, in one address family. `HostSurvey` reads it from the kernel.
struct HostFacts: Sendable, Equatable {
    /// A route that another program has made.
    struct OwnRoute: Sendable, Hashable {
        let destination: CIDR
        let interfaces: [String]
        let gateways: [IPAddress]

        /// Whether it is a route such as `unreachable` or `blackhole`.
        var isNull: Bool { self.interfaces.isEmpty }
        var leadsToPods: Bool { self.interfaces.contains(where: PodInterfaces.includes) }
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

    /// Of both families, and without the device.
    let networks: HostNetworks
    /// A pod's interface that has come since the survey is missing.
    let interfaceNames: [UInt32: String]
    /// The interfaces that lead to other machines: those with a gateway, a default route or the route to a server. Sorted.
    let outerInterfaces: [String]
    /// On a dialled worker: the interfaces by which it answers its servers, or a front that stands in a LAN behind it. Sorted.
    private(set) var callerInterfaces: [String]
    /// The addresses from which the CNI's VXLAN devices send, each with the port to which it sends.
    let vxlanSenders: [SocketEntry.End]
    /// The default routes, and those that overlap a `Watchlist`.
    let routes: [OwnRoute]
    let defaultRoute: DefaultRoute
    /// The links' addresses to which the kernel takes a default route, each with that route.
    let linksByDefaultRoute: [IPAddress: DefaultRouteEntry]
    let connectivity: Connectivity
    let otherRules: OtherRules

    var specificRoutes: [OwnRoute] { self.routes.filter { !$0.destination.isDefault } }

    /// The machine's own addresses on the `outerInterfaces`. Sorted.
    var outerAddresses: [CIDR] {
        self.addresses.filter { self.outerInterfaces.contains(self.interfaceNames[$0.interface] ?? "") }
            .map { CIDR($0.address) }.sorted(by: CIDR.precedes)
    }

    var hasCilium: Bool { self.interfaceNames.values.contains(PodInterfaces.ciliumHost) }

    /// Without the link-local ones, of which each pod's interface has one.
    var addresses: Set<HostNetworks.Address> { self.networks.addresses.filter(\.address.isRoutable) }

    /// While the uplink is down, the last answers stay. Otherwise packets would take another way for a moment when it returns.
    func remembering(_ earlier: HostFacts?) -> HostFacts {
        guard let earlier, earlier.connectivity != .neverOnline else { return self }
        guard self.connectivity != .online else {
            // A dialled worker counts as online for as long as it has an address.
            var facts: HostFacts = self
            if facts.callerInterfaces.isEmpty { facts.callerInterfaces = earlier.callerInterfaces }
            return facts
        }
        return HostFacts(
            networks: self.networks, interfaceNames: self.interfaceNames,
            outerInterfaces: Set(self.outerInterfaces + earlier.outerInterfaces).sorted(),
            callerInterfaces: earlier.callerInterfaces, vxlanSenders: self.vxlanSenders,
            routes: (earlier.routes + self.routes).withoutDuplicates(), defaultRoute: self.defaultRoute,
            linksByDefaultRoute: earlier.linksByDefaultRoute, connectivity: .offline, otherRules: self.otherRules)
    }
}

extension HostNetworks {
    func has(_ address: IPAddress) -> Bool { self.addresses.contains { $0.address == address } }

    func interface(onLinkWith address: IPAddress) -> UInt32? {
        self.addresses.filter { $0.subnet.contains(address) }.map(\.interface).min()
    }

    /// The interfaces that lead to a router, and so to other machines rather than to pods.
    var uplinks: [UInt32] {
        let routers: Set<IPAddress> = self.gateways.subtracting(self.addresses.map(\.address))
        // A link-local address does not tell the interface.
        let located: [UInt32] = routers.filter { !$0.isIPv6 || $0.isRoutable }.compactMap(self.interface(onLinkWith:))
        return self.ipv6Uplinks.union(located).sorted()
    }
}
