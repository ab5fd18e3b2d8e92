import Addresses
import CNetlink
import Glibc

/// An entry of a routing table, as in ip-route(8).
package struct Route: Hashable, Sendable {
    package var destination: CIDR
    package var table: UInt32
    package var metric: UInt32 = 0
    /// Whether packets are delivered to this machine.
    package var isLocal = false
    package var interface: UInt32?
    /// More than one only in a route that was read.
    package var gateways: [IPAddress] = []
    /// The ID of a nexthop object, which takes the place of the interface.
    package var nextHop: UInt32?
    /// The preferred source address.
    package var source: IPAddress?
    /// The flag `onlink`: the gateway need not be in a subnet of the interface. Only in a route that was read.
    var isOnLink: Bool = false
    /// The interfaces of all next hops; empty unless it sends packets out. Only in a route that was read.
    package internal(set) var exits: [UInt32] = []
    /// Whether it has the type `unreachable`, `prohibit` or `blackhole`. A new route gets the first.
    package var isUnreachable: Bool = false
    /// Whether it comes from an IPv6 router advertisement. Only in a route that was read.
    package internal(set) var isAdvertised: Bool = false

    package init(
        destination: CIDR, table: UInt32, metric: UInt32 = 0, isLocal: Bool = false, interface: UInt32? = nil,
        gateways: [IPAddress] = [], source: IPAddress? = nil, isOnLink: Bool = false
    ) {
        self.destination = destination
        self.table = table
        self.metric = metric
        self.isLocal = isLocal
        self.interface = interface
        self.gateways = gateways
        self.source = source
        self.isOnLink = isOnLink
    }

    package static let mainTable = RT_TABLE_MAIN.rawValue
    package static let localTable: UInt32 = RT_TABLE_LOCAL.rawValue
    private static let headerLength = MemoryLayout<rtmsg>.size

    /// A new route has the protocol `kernel`, because systemd-networkd deletes all other routes and rules that it does not know.
    /// A deletion matches any protocol and scope.
    package func message(_ type: Int, flags: CInt = 0) -> NetlinkMessage {
        let scope: rt_scope_t = type == RTM_NEWROUTE ? self.scope : RT_SCOPE_NOWHERE
        let header: [UInt8] = [
            AddressFamily(self.destination.network).code, UInt8(self.destination.length), 0, 0, 0,
            UInt8(type == RTM_NEWROUTE ? RTPROT_KERNEL : RTPROT_UNSPEC),
            UInt8(scope.rawValue), UInt8(self.isLocal ? RTN_LOCAL : self.isUnreachable ? RTN_UNREACHABLE : RTN_UNICAST), 0, 0, 0,
            0,
        ]
        let attributes: [NetlinkAttribute?] = [
            .init(RTA_DST, self.destination.network.bytes), .init(RTA_TABLE, .host(self.table)),
            .init(RTA_PRIORITY, .host(self.metric)),
            self.nextHop.map { .init(RTA_NH_ID, .host($0)) } ?? self.interface.map { .init(RTA_OIF, .host($0)) },
            self.gateways.first.map { .init(RTA_GATEWAY, $0.bytes) }, self.source.map { .init(RTA_PREFSRC, $0.bytes) },
        ]
        return NetlinkMessage(type: UInt16(type), flags: flags, header: header, attributes: attributes.compactMap(\.self))
    }

    /// With a default route of the scope `link`, the kernel would take any other route's gateway for a neighbour there.
    private var scope: rt_scope_t {
        if self.isLocal { return RT_SCOPE_HOST }
        return self.gateways.isEmpty && self.destination.length > 0 && !self.isUnreachable ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE
    }

    /// A route that was read, as it was added: without what the kernel derives, also from a nexthop object.
    package var asAdded: Route {
        var route: Route = self
        route.exits = []
        if route.nextHop != nil {
            route.interface = nil
            route.gateways = []
        }
        return route
    }

    package static func all(
        in table: UInt32, _ family: AddressFamily, where isWanted: (Route) -> Bool = { _ in true }
    )
        throws(KernelError) -> [Route]
    {
        var routes: [Route] = []
        let request = NetlinkMessage(
            type: UInt16(RTM_GETROUTE), header: Self.header(family), attributes: [.init(RTA_TABLE, .host(table))])
        try NetlinkSocket(NETLINK_ROUTE).dump(request) { body in
            if let route = Route(body, family), route.table == table, isWanted(route) { routes.append(route) }
        }
        return routes
    }

    /// Reads the routes of all tables, of which a machine may have a million.
    package static func forEach(_ family: AddressFamily, _ read: (Route) -> Void) throws(KernelError) {
        try NetlinkSocket(NETLINK_ROUTE).dump(NetlinkMessage(type: UInt16(RTM_GETROUTE), header: Self.header(family))) { body in
            if let route = Route(body, family) { read(route) }
        }
    }

    /// What else the routing rules see of a packet from this machine.
    package struct Flow: Equatable, Sendable {
        package var source: IPAddress?
        package var mark: UInt32 = 0
        package var udpPort: Int?
        package var tcpPort: Int?
        /// Makes it a packet that has arrived on this interface.
        package var inputInterface: UInt32?

        package init(source: IPAddress? = nil, mark: UInt32 = 0, udpPort: Int? = nil) {
            self.source = source
            self.mark = mark
            self.udpPort = udpPort
        }
    }

    /// The route that a packet from this machine takes, as `ip route get` shows it; nil if there is none.
    /// - Parameter showsEntry: the result is the table's entry that has matched, as with `fibmatch`.
    package static func lookUp(
        _ address: IPAddress, _ flow: Flow = Flow(), showsEntry: Bool = false
    ) throws(KernelError) -> Route? {
        let answers = try NetlinkSocket(NETLINK_ROUTE).exchange([Self.request(address, flow, showsEntry: showsEntry)])
        return answers.first { $0.code == nil }.flatMap { Route($0.body, AddressFamily(address)) }
    }

    /// Whether a route of the type `unreachable`, `prohibit` or `blackhole` ends the lookup, so that no later rule applies.
    package static func isBlocked(_ address: IPAddress, _ flow: Flow) throws(KernelError) -> Bool {
        let code: CInt = try NetlinkSocket(NETLINK_ROUTE).request(Self.request(address, flow, showsEntry: false))
        return [EHOSTUNREACH, EACCES, EINVAL].contains(code)
    }

    private static func request(_ address: IPAddress, _ flow: Flow, showsEntry: Bool) -> NetlinkMessage {
        let family = AddressFamily(address)
        var header = Self.header(family, length: 8 * family.addressLength)
        var attributes: [NetlinkAttribute] = [.init(RTA_DST, address.bytes), .init(RTA_MARK, .host(flow.mark))]
        if let source = flow.source {
            header[2] = header[1]
            attributes.append(.init(RTA_SRC, source.bytes))
        }
        if let port = flow.udpPort {
            attributes += [.init(RTA_IP_PROTO, [Statement.Transport.udp.rawValue]), .init(RTA_DPORT, .port(port))]
        }
        if let port = flow.tcpPort {
            attributes += [.init(RTA_IP_PROTO, [Statement.Transport.tcp.rawValue]), .init(RTA_DPORT, .port(port))]
        }
        if let interface = flow.inputInterface { attributes.append(.init(RTA_IIF, .host(interface))) }
        let flags: CInt = (showsEntry ? RTM_F_FIB_MATCH : 0) | (family == .ipv4 ? RTM_F_LOOKUP_TABLE : 0)
        header.replaceSubrange(8..., with: [UInt8].host(flags))
        return NetlinkMessage(type: UInt16(RTM_GETROUTE), header: header, attributes: attributes)
    }

    private static func header(_ family: AddressFamily, length: Int = 0) -> [UInt8] {
        [family.code, UInt8(length)] + [UInt8](repeating: 0, count: Self.headerLength - 2)
    }
}

extension Route {
    init?(_ body: ArraySlice<UInt8>, _ family: AddressFamily) {
        let header = Array(body.prefix(Self.headerLength))
        let attributes = NetlinkAttributes(body.dropFirst(Self.headerLength))
        guard header.count == Self.headerLength, header[0] == family.code else { return nil }
        let address = { (bytes: ArraySlice<UInt8>?) in bytes.flatMap { IPAddress(packed: $0) } }
        let paths = NetlinkAttributes.records(in: attributes[RTA_MULTIPATH] ?? [])
        let hops = paths.map { NetlinkAttributes($0.dropFirst(MemoryLayout<rtnexthop>.size)) }
        self.init(
            destination: address(attributes[RTA_DST]).map { CIDR(around: $0, length: Int(header[1])) } ?? family.everything,
            table: attributes[RTA_TABLE]?.integer(UInt32.self) ?? 0, metric: attributes[RTA_PRIORITY]?.integer(UInt32.self) ?? 0,
            isLocal: header[7] == RTN_LOCAL, interface: attributes[RTA_OIF]?.integer(UInt32.self),
            gateways: ([attributes] + hops).compactMap { address($0[RTA_GATEWAY]) }, source: address(attributes[RTA_PREFSRC]),
            isOnLink: body.dropFirst(8).integer(CInt.self) & RTNH_F_ONLINK != 0)
        self.nextHop = attributes[RTA_NH_ID]?.integer(UInt32.self)
        self.isAdvertised = header[5] == RTPROT_RA
        self.isUnreachable = [RTN_UNREACHABLE, RTN_PROHIBIT, RTN_BLACKHOLE].contains(Int(header[7]))
        guard header[7] == RTN_UNICAST else { return }
        self.exits = paths.map { $0.dropFirst(4).integer(UInt32.self) }
        if let interface { self.exits.append(interface) }
    }
}
