import Addresses
import Netlink
import TunnelWire

extension NodePlan {
    /// How CNIs, kube-proxy and container runtimes name the devices that have an address.
    private static let virtualPrefixes: [String] = [
        "antrea", "br-", "cali", "cilium", "cni", "docker", "flannel", "kube", "lxc", "lxd", "ovn", "podman", "tunl", "virbr",
        "vxlan", "weave",
    ]

    /// Where other machines of this one's LANs can reach it. Those of a LAN with a router come first.
    var lans: LANs {
        let uplinks: [UInt32] = self.uplinks
        let usable: [HostNetworks.Address] = self.ownAddresses.filter { own in
            let name: String = self.interfaceNames[own.interface] ?? ""
            return uplinks.contains(own.interface) || !Self.virtualPrefixes.contains(where: name.hasPrefix)
        }
        func rank(_ own: HostNetworks.Address) -> [UInt8] { [uplinks.contains(own.interface) ? 0 : 1] + own.address.bytes }
        var lans = LANs()
        for own in usable.sorted(by: { rank($0).lexicographicallyPrecedes(rank($1)) }) {
            if let number = own.address.ipv4, own.subnet.length < 32 {
                lans.ipv4.append(Locator.Local(address: number, prefixLength: UInt8(own.subnet.length)))
            } else if own.address.isIPv6, own.isStable {
                lans.ipv6.append(own)
            }
        }
        return lans
    }
}

/// A machine's addresses for direct links.
package struct LANs: Equatable, Sendable {
    package var ipv4: [Locator.Local] = []
    package var ipv6: [HostNetworks.Address] = []

    package init() {}
}
