import Addresses
import Netlink
import TunnelWire

/// Where other machines of this one's LANs can reach it, for direct links. The addresses of a LAN with a router come first.
package struct LANs: Equatable, Sendable {
    package var ipv4: [Locator.Local] = []
    package var ipv6: [MachineNetworks.Address] = []

    package init() {}

    /// - Parameter leadsToMachines: whether an interface leads to other machines, and not to pods or containers.
    init(_ networks: MachineNetworks, leadsToMachines: (UInt32) -> Bool) {
        let routed: [UInt32] = networks.interfacesWithGateway
        let usable: [MachineNetworks.Address] = networks.addresses.filter {
            $0.address.isRoutable && leadsToMachines($0.interface)
        }
        func rank(_ own: MachineNetworks.Address) -> [UInt8] { [routed.contains(own.interface) ? 0 : 1] + own.address.bytes }
        for own in usable.sorted(by: { rank($0).lexicographicallyPrecedes(rank($1)) }) {
            if let number = own.address.ipv4, own.subnet.length < 32 {
                self.ipv4.append(Locator.Local(address: number, prefixLength: UInt8(own.subnet.length)))
            } else if own.address.isIPv6, own.isStable {
                self.ipv6.append(own)
            }
        }
    }
}
