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

    package static func read() throws(InterceptError) -> HostNetworks {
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
        for family in [AddressFamily.ipv4, .ipv6] {
            // An overlay routes another Node's pods through an address among those pods, which is no gateway of this host.
            _ = try Route.all(in: Route.mainTable, family) { route in
                host.gateways.formUnion(
                    route.gateways.filter { route.destination.length <= 1 || !route.destination.contains($0) })
                return false
            }
        }
        return host
    }

    /// Without what belongs to one interface.
    package func excluding(interface index: UInt32?) -> HostNetworks {
        HostNetworks(addresses: self.addresses.filter { $0.interface != index }, gateways: self.gateways)
    }

    /// Without the node network's own device.
    package static func readForeign() throws(InterceptError) -> HostNetworks {
        try Self.read().excluding(interface: try Interface.named(NodeNetworkSettings.interface)?.index)
    }

    /// Whether packets for the address need no gateway, as those for this Node's own pods do not.
    package static func isOnLink(_ address: IPAddress) -> Bool { (try? Route.lookUp(address))?.gateways.isEmpty == true }

    /// Asks the kernel, so it is never out of date. True if that fails.
    package static func isOwn(_ address: IPAddress) -> Bool {
        do { return try Route.lookUp(address.unmapped)?.isLocal == true } catch { return true }
    }
}
