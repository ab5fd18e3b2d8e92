import Addresses
import CNetlink
import Glibc

/// A VXLAN device that sends each frame where its forwarding table says, as those of flannel and Calico do.
package struct VXLANDevice: Sendable, Equatable {
    package let index: UInt32
    package let address: MACAddress
    package let port: UInt16
    /// The VNI.
    package let network: UInt32
    package let mtu: Int
    /// The table's entries that the CNI has made, each with the one address that it sends to.
    package let remotes: [MACAddress: IPAddress]

    package init(index: UInt32, address: MACAddress, port: UInt16, network: UInt32, mtu: Int, remotes: [MACAddress: IPAddress]) {
        self.index = index
        self.address = address
        self.port = port
        self.network = network
        self.mtu = mtu
        self.remotes = remotes
    }

    /// Nil for any other interface, and for one that is down. Blocks.
    package init?(reading interface: Interface) throws(KernelError) {
        guard let network = interface.vxlanNetwork, let port = interface.tunnelPort, let address = interface.hardwareAddress,
            interface.isUp, interface.master == nil
        else { return nil }
        var remotes: [MACAddress: IPAddress] = [:]
        var unusual: Set<MACAddress> = []
        let header: [UInt8] = [UInt8(AF_BRIDGE), 0, 0, 0] + .host(interface.index) + [0, 0, 0, 0]
        try NetlinkSocket(NETLINK_ROUTE).dump(NetlinkMessage(type: UInt16(RTM_GETNEIGH), header: header)) { body in
            let attributes = NetlinkAttributes(body.dropFirst(header.count))
            guard body.dropFirst(4).integer(UInt32.self) == interface.index, let remote = MACAddress(attributes[NDA_LLADDR])
            else {
                return
            }
            let isPermanent: Bool = body.dropFirst(8).integer(UInt16.self) & UInt16(NUD_PERMANENT) != 0
            let hasOwnWay: Bool = [NDA_PORT, NDA_VNI, NDA_IFINDEX].contains { attributes[$0] != nil }
            guard let destination = attributes[NDA_DST].flatMap({ IPAddress(packed: $0) }), isPermanent, !hasOwnWay,
                remote.isUnicast, remotes.updateValue(destination, forKey: remote) == nil
            else {
                unusual.insert(remote)
                return
            }
        }
        self.init(
            index: interface.index, address: address, port: UInt16(port), network: network, mtu: interface.mtu,
            remotes: remotes.filter { !unusual.contains($0.key) })
    }
}
