import Addresses
import CNetlink
import Glibc

/// A network interface, as in ip-link(8).
package struct Interface: Sendable {
    /// An index into the IPv4 settings of an interface, from <linux/ip.h>.
    package enum Sysctl: Int, Sendable {
        case forwarding = 1
        case reversePathFilter = 8
        case sourceValidMark = 24
        case ignoreRoutesWithLinkDown = 29
    }

    package let name: String
    package let index: UInt32
    package let mtu: Int
    /// The link type, such as `vxlan`; empty for hardware.
    package let kind: String
    /// The address that a VXLAN device sends from, if it has a fixed one.
    package let vxlanSource: IPAddress?
    /// The VNI of a VXLAN device that writes the plain header itself, in this network namespace.
    let vxlanNetwork: UInt32?
    let hardwareAddress: MACAddress?
    /// The UDP port at which a VXLAN or Geneve device listens, and to which it sends.
    package let tunnelPort: Int?
    /// The ID of the network namespace that has its peer or parent, if that is another.
    private let linkedNamespace: Int32?
    /// The index of its peer or parent.
    private let link: UInt32?
    /// The index of the bridge or bond of which it is a port.
    package let master: UInt32?
    package let isUp: Bool
    package let hasCarrier: Bool
    private let sysctls: [UInt8]
    /// False if the kernel has no IPv6, or the sysctl `disable_ipv6` is set.
    package let hasIPv6: Bool
    /// The packets that it was to send and has dropped, since it was created.
    package let sendDrops: Int

    private static let headerLength = MemoryLayout<ifinfomsg>.size
    /// `DEVCONF_DISABLE_IPV6`, from <linux/ipv6.h>.
    private static let disableIPv6Index: Int = 26

    package static func named(_ name: String) throws(KernelError) -> Interface? {
        let request = Self.message(RTM_GETLINK, index: 0, [.init(IFLA_IFNAME, .text(name))])
        return try NetlinkSocket(NETLINK_ROUTE).exchange([request]).first { $0.code == nil }.map { Interface($0.body) }
    }

    package static func all() throws(KernelError) -> [Interface] {
        var all: [Interface] = []
        try NetlinkSocket(NETLINK_ROUTE).dump(Self.message(RTM_GETLINK, index: 0, [])) { all.append(Interface($0)) }
        return all
    }

    /// Whether an interface of this thread's network namespace has its peer or parent in another, as a pod's has in its Node's.
    package static func isAnyLinked(toNamespace descriptor: CInt) throws(KernelError) -> Bool {
        // First, because listing them is what gives the other namespace an ID.
        let linked = try Self.all().compactMap(\.linkedNamespace)
        let request = NetlinkMessage(
            type: UInt16(RTM_GETNSID), header: [0, 0, 0, 0], attributes: [.init(NETNSA_FD, .host(descriptor))])
        let answer = try NetlinkSocket(NETLINK_ROUTE).exchange([request]).first { $0.code == nil }
        return NetlinkAttributes(answer?.body.dropFirst(4))[NETNSA_NSID].map { linked.contains($0.integer(Int32.self)) } ?? false
    }

    /// The bridges whose ports are all veths of containers. A veth whose peer is a port itself, as in Proxmox's firewall, may lead
    /// anywhere.
    package static func containerBridges(among interfaces: [Interface]) -> [Interface] {
        let ports: [UInt32?: [Interface]] = Dictionary(grouping: interfaces.filter { $0.master != nil }, by: \.master)
        let enslaved = Set<UInt32?>(ports.values.joined().map(\.index))
        return interfaces.filter { bridge in
            guard bridge.kind == "bridge", let own = ports[bridge.index] else { return false }
            return own.allSatisfy { $0.kind == "veth" && ($0.linkedNamespace != nil || !enslaved.contains($0.link)) }
        }
    }

    init(_ body: ArraySlice<UInt8>) {
        let attributes = NetlinkAttributes(body.dropFirst(Self.headerLength))
        let kind = NetlinkAttributes(attributes[IFLA_LINKINFO])
        self.name = attributes[IFLA_IFNAME]?.text ?? ""
        self.index = body.dropFirst(4).integer(UInt32.self)
        self.mtu = Int(attributes[IFLA_MTU]?.integer(UInt32.self) ?? 0)
        self.linkedNamespace = attributes[IFLA_LINK_NETNSID]?.integer(Int32.self)
        self.link = attributes[IFLA_LINK]?.integer(UInt32.self)
        self.master = attributes[IFLA_MASTER]?.integer(UInt32.self)
        self.isUp = body.dropFirst(8).integer(UInt32.self) & 1 != 0
        let dropsOffset: Int = MemoryLayout<rtnl_link_stats64>.offset(of: \.tx_dropped) ?? 0
        self.sendDrops = Int(clamping: attributes[IFLA_STATS64]?.dropFirst(dropsOffset).integer(UInt64.self) ?? 0)
        self.hasCarrier = attributes[IFLA_CARRIER]?.first == 1
        let families = NetlinkAttributes(attributes[IFLA_AF_SPEC])
        self.sysctls = Array(NetlinkAttributes(families[Int(AF_INET)])[IFLA_INET_CONF] ?? [])
        self.hasIPv6 =
            NetlinkAttributes(families[Int(AF_INET6)])[IFLA_INET6_CONF]?.dropFirst(4 * Self.disableIPv6Index).integer(UInt32.self)
            == 0
        let data = NetlinkAttributes(kind[IFLA_INFO_DATA])
        let source = (data[IFLA_VXLAN_LOCAL] ?? data[IFLA_VXLAN_LOCAL6]).flatMap { IPAddress(packed: $0) }
        self.kind = kind[IFLA_INFO_KIND]?.text ?? ""
        let port: ArraySlice<UInt8>? =
            switch self.kind {
            case "vxlan": data[IFLA_VXLAN_PORT]
            case "geneve": data[IFLA_GENEVE_PORT]
            default: nil
            }
        self.tunnelPort = port.map { Int($0.integer(UInt16.self).bigEndian) }
        self.vxlanSource = self.kind == "vxlan" ? source : nil
        let isExtended: Bool = data[IFLA_VXLAN_COLLECT_METADATA]?.first == 1 || data[IFLA_VXLAN_GBP] != nil
        let isPlain: Bool = self.kind == "vxlan" && !isExtended && self.linkedNamespace == nil
        self.vxlanNetwork = isPlain ? data[IFLA_VXLAN_ID]?.integer(UInt32.self) : nil
        self.hardwareAddress = MACAddress(attributes[IFLA_ADDRESS])
    }

    package func value(of sysctl: Sysctl) -> UInt32 { self.sysctls.dropFirst(4 * (sysctl.rawValue - 1)).integer(UInt32.self) }

    /// Sets the sysctls, by netlink because the units make /proc/sys read-only. Changes nothing that is right already.
    package func bringUp(with sysctls: [Sysctl: UInt32]) throws(KernelError) {
        let wrong = sysctls.filter { self.value(of: $0.key) != $0.value }
        guard !self.isUp || !wrong.isEmpty else { return }
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        func set(_ family: CInt, _ attribute: NetlinkAttribute) -> NetlinkMessage {
            Self.message(
                RTM_SETLINK, index: self.index, [.init(IFLA_AF_SPEC, nesting: [.init(Int(family), nesting: [attribute])])])
        }
        // Without a link-local address it sends no IPv6. This fails if the kernel has none.
        _ = try socket.request(set(AF_INET6, .init(IFLA_INET6_ADDR_GEN_MODE, [UInt8(IN6_ADDR_GEN_MODE_NONE.rawValue)])))
        let values = NetlinkAttribute(IFLA_INET_CONF, nesting: sysctls.map { .init($0.key.rawValue, .host($0.value)) })
        var message = set(AF_INET, values)
        message.header.replaceSubrange(8..., with: [UInt8].host(UInt32(1)) + .host(UInt32(1)))
        try socket.change(message, to: "bring \(self.name) up")
    }

    package func set(hardwareAddress address: MACAddress) throws(KernelError) {
        guard self.hardwareAddress != address else { return }
        let message = Self.message(RTM_SETLINK, index: self.index, [.init(IFLA_ADDRESS, address.bytes)])
        try NetlinkSocket(NETLINK_ROUTE).change(message, to: "set the address of \(self.name)")
    }

    /// Adds or deletes a single address.
    package func change(_ type: Int, _ address: IPAddress) throws(KernelError) {
        // Until duplicate address detection has ended, no route could have it as its source.
        let flags = UInt8(address.isIPv6 ? IFA_F_NODAD : 0)
        let message = NetlinkMessage(
            type: UInt16(type), flags: type == RTM_NEWADDR ? NLM_F_CREATE : 0,
            header: [AddressFamily(address).code, UInt8(8 * address.bytes.count), flags, 0] + .host(self.index),
            attributes: [.init(IFA_LOCAL, address.bytes), .init(IFA_ADDRESS, address.bytes)])
        try NetlinkSocket(NETLINK_ROUTE).change(message, to: "set the address of \(self.name)", unless: EEXIST, EADDRNOTAVAIL)
    }

    /// Adds an IPv6 nexthop object for it. When the carrier ends, the kernel deletes that and the routes that use it.
    ///
    /// A point-to-point device needs no gateway, but the kernel learns no path MTU for a nexthop object without one.
    package func addNextHop(id: UInt32) throws(KernelError) {
        let gateway: [UInt8] = IPAddress("fe80::1")?.bytes ?? []
        let message = NetlinkMessage(
            type: UInt16(RTM_NEWNEXTHOP), flags: NLM_F_CREATE | NLM_F_EXCL,
            header: [AddressFamily.ipv6.code, 0, UInt8(RTPROT_KERNEL), 0, 0, 0, 0, 0],
            attributes: [.init(NHA_ID, .host(id)), .init(NHA_OIF, .host(self.index)), .init(NHA_GATEWAY, gateway)])
        try NetlinkSocket(NETLINK_ROUTE).change(message, to: "add a nexthop", unless: EEXIST)
    }

    package func delete() throws(KernelError) {
        try NetlinkSocket(NETLINK_ROUTE).change(
            Self.message(RTM_DELLINK, index: self.index, []), to: "delete \(self.name)", unless: ENODEV)
    }

    private static func message(_ type: Int, index: UInt32, _ attributes: [NetlinkAttribute]) -> NetlinkMessage {
        NetlinkMessage(type: UInt16(type), header: [0, 0, 0, 0] + .host(index) + .host(UInt64(0)), attributes: attributes)
    }
}
