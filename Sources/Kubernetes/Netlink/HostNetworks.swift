import Addresses
import CNetlink
import Settings

/// What this machine needs to stay reachable, and what is therefore never diverted.
package struct HostNetworks: Sendable, Equatable {
    package struct Address: Sendable, Hashable {
        package var address: IPAddress
        /// The connected subnet, or the peer of a point-to-point link.
        package var subnet: CIDR
        package var interface: UInt32

        package init(_ address: IPAddress, subnet: CIDR, interface: UInt32 = 0) {
            (self.address, self.subnet, self.interface) = (address, subnet, interface)
        }
    }

    package var addresses: Set<Address>
    package var gateways: Set<IPAddress>

    package init(addresses: Set<Address> = [], gateways: Set<IPAddress> = []) {
        (self.addresses, self.gateways) = (addresses, gateways)
    }

    package var ranges: Set<CIDR> {
        Set(self.addresses.flatMap { [$0.subnet] + ($0.subnet.contains($0.address) ? [] : [CIDR($0.address)]) })
            .union(self.gateways.map { CIDR($0) })
    }

    package static func read() throws(KernelError) -> HostNetworks {
        var host = HostNetworks()
        let headerLength = MemoryLayout<ifaddrmsg>.size
        let request = NetlinkMessage(type: UInt16(RTM_GETADDR), header: [UInt8](repeating: 0, count: headerLength))
        try NetlinkSocket(NETLINK_ROUTE).dump(request) { body in
            let attributes = NetlinkAttributes(body.dropFirst(headerLength))
            guard let peer = attributes[IFA_ADDRESS].flatMap({ IPAddress(packed: $0) }) else { return }
            let subnet = CIDR(around: peer, length: Int(body.dropFirst().integer(UInt8.self)))
            let own = attributes[IFA_LOCAL].flatMap { IPAddress(packed: $0) } ?? peer
            host.addresses.insert(Address(own, subnet: subnet, interface: body.dropFirst(4).integer(UInt32.self)))
        }
        let device = try Interface.named(NodeNetworkSettings.interface)?.index
        for family in [AddressFamily.ipv4, .ipv6] {
            _ = try Route.all(in: Route.mainTable, family) { route in
                host.gateways.formUnion(Self.gateways(of: route, device: device))
                return false
            }
        }
        return host
    }

    /// The next hops that are routers of this host. An overlay's are not: it routes another Node's pods through an address among
    /// those pods, or through that Node, either `onlink` on its own device or on the node network's `device`.
    package static func gateways(of route: Route, device: UInt32?) -> [IPAddress] {
        guard device == nil || route.interface != device else { return [] }
        guard route.destination.length > 1 else { return route.gateways }
        return route.isOnLink ? [] : route.gateways.filter { !route.destination.contains($0) }
    }

    /// Without what belongs to one interface.
    package func excluding(interface index: UInt32?) -> HostNetworks {
        HostNetworks(addresses: self.addresses.filter { $0.interface != index }, gateways: self.gateways)
    }

    /// Without the node network's own device.
    package static func readForeign() throws(KernelError) -> HostNetworks {
        try Self.read().excluding(interface: try Interface.named(NodeNetworkSettings.interface)?.index)
    }

    /// The name of the interface of the IPv4 default route.
    package static var defaultInterface: String? {
        let route = try? Route.all(in: Route.mainTable, .ipv4) { $0.destination.length == 0 }.first
        return try? Interface.all().first { $0.index == route?.interface }?.name
    }

    /// Whether packets for the address need no gateway, as those for this Node's own pods do not.
    package static func isOnLink(_ address: IPAddress) -> Bool { (try? Route.lookUp(address))?.gateways.isEmpty == true }

    /// Asks the kernel, so it is never out of date. True if that fails.
    package static func isOwn(_ address: IPAddress) -> Bool {
        do { return try Route.lookUp(address.unmapped)?.isLocal == true } catch { return true }
    }
}
