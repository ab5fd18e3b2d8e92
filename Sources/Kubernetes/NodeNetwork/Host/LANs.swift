import Addresses
import Netlink
import TunnelWire

/// Where other machines of this one's LANs can reach it, for direct links. The addresses of a LAN with a router come first.
package struct LANs: Equatable, Sendable {
    package var ipv4: [Locator.Local] = []
    package var ipv6: [HostNetworks.Address] = []

    /// How CNIs, kube-proxy and container runtimes name the devices that have an address.
    private static let virtualPrefixes: [String] = [
        "antrea", "br-", "cali", "cilium", "cni", "docker", "flannel", "kube", "lxc", "lxd", "nerdctl", "ovn", "podman", "tunl",
        "virbr",
        "vxlan", "weave",
    ]

    static func isVirtual(_ interface: String) -> Bool { Self.virtualPrefixes.contains(where: interface.hasPrefix) }

    package init() {}

    init(_ networks: HostNetworks, interfaceNames: [UInt32: String]) {
        let uplinks: [UInt32] = networks.uplinks
        let usable: [HostNetworks.Address] = networks.addresses.filter(\.address.isRoutable).filter { own in
            uplinks.contains(own.interface) || !Self.isVirtual(interfaceNames[own.interface] ?? "")
        }
        func rank(_ own: HostNetworks.Address) -> [UInt8] { [uplinks.contains(own.interface) ? 0 : 1] + own.address.bytes }
        for own in usable.sorted(by: { rank($0).lexicographicallyPrecedes(rank($1)) }) {
            if let number = own.address.ipv4, own.subnet.length < 32 {
                self.ipv4.append(Locator.Local(address: number, prefixLength: UInt8(own.subnet.length)))
            } else if own.address.isIPv6, own.isStable {
                self.ipv6.append(own)
            }
        }
    }
}
