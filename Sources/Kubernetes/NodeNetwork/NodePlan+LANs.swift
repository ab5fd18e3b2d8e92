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
    var lanAddresses: [Locator.Local] {
        let uplinks: [UInt32] = self.uplinks
        let usable: [HostNetworks.Address] = self.host.addresses.filter { own in
            guard !own.address.isIPv6, own.address.isRoutable, own.subnet.length < 32 else { return false }
            let name: String = self.interfaceNames[own.interface] ?? ""
            return uplinks.contains(own.interface) || !Self.virtualPrefixes.contains(where: name.hasPrefix)
        }
        func rank(_ own: HostNetworks.Address) -> (Int, UInt32) {
            (uplinks.contains(own.interface) ? 0 : 1, own.address.ipv4 ?? 0)
        }
        return usable.sorted { rank($0) < rank($1) }.map {
            Locator.Local(address: $0.address.ipv4 ?? 0, prefixLength: UInt8($0.subnet.length))
        }
    }
}
