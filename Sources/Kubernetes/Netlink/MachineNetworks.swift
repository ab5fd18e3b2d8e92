import Addresses
import CNetlink
import Settings

/// What this machine needs to stay reachable, and what is therefore never diverted.
package struct MachineNetworks: Sendable, Equatable {
    package struct Address: Sendable, Hashable {
        package var address: IPAddress
        /// The connected subnet, or the peer of a point-to-point link.
        package var subnet: CIDR
        package var interface: UInt32
        /// False for an IPv6 address that is temporary (RFC 8981), deprecated or not usable yet.
        package var isStable: Bool = true

        package init(_ address: IPAddress, subnet: CIDR, interface: UInt32 = 0) {
            self.address = address
            self.subnet = subnet
            self.interface = interface
        }
    }

    package var addresses: Set<Address>
    package var gateways: Set<IPAddress>
    /// The interfaces with an IPv6 router. Its address is usually link-local, and so does not tell the interface.
    package var ipv6RouterInterfaces: Set<UInt32> = []
    /// The families for which the main table has a default route, apart from that of the node network.
    package var routedFamilies: Set<AddressFamily> = []

    package init(addresses: Set<Address> = [], gateways: Set<IPAddress> = []) {
        self.addresses = addresses
        self.gateways = gateways
    }

    package var ranges: Set<CIDR> {
        Set(self.addresses.flatMap { [$0.subnet] + ($0.subnet.contains($0.address) ? [] : [CIDR($0.address)]) })
            .union(self.gateways.map { CIDR($0) })
    }

    /// Much cheaper than `read`, on a machine with many routes.
    package static func readAddresses() throws(KernelError) -> Set<Address> {
        var addresses = Set<Address>()
        let request = NetlinkMessage(type: UInt16(RTM_GETADDR), header: [UInt8](repeating: 0, count: Address.headerLength))
        try NetlinkSocket(NETLINK_ROUTE).dump(request) { body in
            if let address = Address(body) { addresses.insert(address) }
        }
        return addresses
    }

    package static func read() throws(KernelError) -> MachineNetworks {
        var networks = MachineNetworks(addresses: try Self.readAddresses())
        let device = try Interface.named(NodeNetworkSettings.interface)?.index
        for family in [AddressFamily.ipv4, .ipv6] {
            _ = try Route.all(in: Route.mainTable, family) { route in
                networks.add(route, device: device)
                return false
            }
        }
        return networks
    }

    /// - Parameter route: of the main table.
    package mutating func add(_ route: Route, device: UInt32?) {
        let gateways: [IPAddress] = Self.gateways(of: route, device: device)
        self.gateways.formUnion(gateways)
        if gateways.contains(where: \.isIPv6), let interface = route.interface { self.ipv6RouterInterfaces.insert(interface) }
        if route.destination.length == 0, device == nil || route.interface != device {
            self.routedFamilies.insert(AddressFamily(route.destination.network))
        }
    }

    /// Whether the networks have to be read again. A gateway that has lost its last route stays until then, because
    /// only all routes could tell.
    package func areChanged(by event: RoutingEvent) -> Bool {
        switch event {
        case .address(let address, let isAdded):
            return address.address.isRoutable && isAdded != self.addresses.contains(address)
        case .interface(let interface):
            // IPv4 routes go with their interface, without a notification of their own.
            return self.addresses.contains { $0.interface == interface.index && $0.address.isRoutable }
        case .route(let route, let isAdded):
            guard route.table == Route.mainTable else { return false }
            let hasNewGateway: Bool = isAdded && !self.gateways.isSuperset(of: Self.gateways(of: route, device: nil))
            return route.destination.length <= 1 || hasNewGateway
        case .rule, .sysctl: return false
        }
    }

    /// Guesses which of a route's next hops are this machine's routers. Packets for a router are never diverted, so a CNI's next
    /// hop must not count: it may be a Node. These are taken for a CNI's:
    ///
    /// - one inside the route's own range, as in flannel's `10.42.1.0/24 via 10.42.1.0`;
    /// - one that is `onlink`, as in Calico's `10.42.1.0/26 via 10.0.0.11 dev tunl0 onlink`;
    /// - any on the node network's `device`.
    ///
    /// The first two do not apply to a default route. A real router in `10.8.0.0/16 via 10.8.0.1` is missed. If its interface is
    /// named like a container bridge, the network behind it then counts as containers.
    package static func gateways(of route: Route, device: UInt32?) -> [IPAddress] {
        guard device == nil || route.interface != device else { return [] }
        guard route.destination.length > 1 else { return route.gateways }
        return route.isOnLink ? [] : route.gateways.filter { !route.destination.contains($0) }
    }

    /// Leaves out what belongs to one interface.
    package func excluding(interface index: UInt32?) -> MachineNetworks {
        var networks: MachineNetworks = self
        networks.addresses = self.addresses.filter { $0.interface != index }
        return networks
    }

    /// Leaves out the node network's own device.
    package static func readForeign() throws(KernelError) -> MachineNetworks {
        try Self.read().excluding(interface: try Interface.named(NodeNetworkSettings.interface)?.index)
    }

    package static func readForeignAddresses() throws(KernelError) -> Set<Address> {
        let device: UInt32? = try Interface.named(NodeNetworkSettings.interface)?.index
        return try Self.readAddresses().filter { $0.interface != device }
    }

    /// The name of the interface of the default route, by preference IPv4's.
    package static var defaultInterface: String? {
        let routes: [Route] = AddressFamily.all(hasIPv6: true).flatMap { family in
            // A kernel may lack either family.
            (try? Route.all(in: Route.mainTable, family) { $0.destination.length == 0 }) ?? []
        }
        // The name serves only for advice.
        let interfaces: [Interface] = (try? Interface.all()) ?? []
        return routes.compactMap { route in interfaces.first { $0.index == route.interface }?.name }
            .first { $0 != NodeNetworkSettings.interface }
    }

    /// Whether packets for the address need no gateway, as those for this Node's own pods do not.
    package static func isOnLink(_ address: IPAddress) -> Bool { (try? Route.lookUp(address))?.gateways.isEmpty ?? false }

    /// Asks the kernel, so it is never out of date. True if that fails.
    package static func isOwn(_ address: IPAddress) -> Bool {
        do { return try Route.lookUp(address.unmapped)?.isLocal ?? false } catch { return true }
    }
}

extension MachineNetworks.Address {
    fileprivate static let headerLength = MemoryLayout<ifaddrmsg>.size

    init?(_ body: ArraySlice<UInt8>) {
        let attributes = NetlinkAttributes(body.dropFirst(Self.headerLength))
        guard let peer = attributes[IFA_ADDRESS].flatMap({ IPAddress(packed: $0) }) else { return nil }
        let subnet = CIDR(around: peer, length: Int(body.dropFirst().integer(UInt8.self)))
        let own: IPAddress = attributes[IFA_LOCAL].flatMap { IPAddress(packed: $0) } ?? peer
        self.init(own, subnet: subnet, interface: body.dropFirst(4).integer(UInt32.self))
        let flags = CInt(body.dropFirst(2).integer(UInt8.self))
        self.isStable = !own.isIPv6 || flags & (IFA_F_SECONDARY | IFA_F_DEPRECATED | IFA_F_TENTATIVE) == 0
    }
}
