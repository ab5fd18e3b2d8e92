import CNetlink

/// One of the kernel's notifications, as `ip monitor` shows them.
package enum RoutingEvent: Sendable {
    /// An interface was added, changed or deleted.
    case interface(Interface)
    case address(MachineNetworks.Address, isAdded: Bool)
    case route(Route, isAdded: Bool)
    case rule
    /// An IPv4 sysctl of this interface has changed; nil stands for `all` and `default`.
    case sysctl(interface: UInt32?)

    /// `NETCONFA_IFINDEX`, from <linux/netconf.h>.
    private static let netconfInterface: Int = 1

    init?(_ message: NetlinkSocket.Answer) {
        switch Int(message.type) {
        case RTM_NEWLINK, RTM_DELLINK: self = .interface(Interface(message.body))
        case RTM_NEWADDR, RTM_DELADDR:
            guard let address = MachineNetworks.Address(message.body) else { return nil }
            self = .address(address, isAdded: message.type == RTM_NEWADDR)
        case RTM_NEWROUTE, RTM_DELROUTE:
            let family: AddressFamily = message.body.first == AddressFamily.ipv6.code ? .ipv6 : .ipv4
            guard let route = Route(message.body, family) else { return nil }
            self = .route(route, isAdded: message.type == RTM_NEWROUTE)
        case RTM_NEWRULE, RTM_DELRULE: self = .rule
        case RTM_NEWNETCONF:
            let index: Int32 = NetlinkAttributes(message.body.dropFirst(4))[Self.netconfInterface]?.integer(Int32.self) ?? -1
            self = .sysctl(interface: UInt32(exactly: index))
        default: return nil
        }
    }
}
