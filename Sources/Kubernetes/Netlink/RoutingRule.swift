import Addresses
import CNetlink
import Glibc

/// A policy routing rule, as in ip-rule(8).
package struct RoutingRule: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        case lookUp(table: UInt32)
        /// Continues at the rule with this priority.
        case goto(UInt32)
        case nothing
        /// The lookup fails as it does behind the last rule.
        case unreachable
        case other
    }

    package var family = AddressFamily.ipv4
    package var priority: UInt32
    package var action: Action
    package var mark: UInt32 = 0
    /// 0 if the rule does not look at the mark.
    package var mask: UInt32 = 0
    package var source: CIDR?
    package var destination: CIDR?
    package var transport: Statement.Transport?
    package var sourcePorts: ClosedRange<Int>?
    package var destinationPorts: ClosedRange<Int>?
    /// IPv4's type of service; 0 for any.
    package var typeOfService: UInt8 = 0
    /// `lo` stands for the machine's own packets.
    package var inputInterface: String?
    /// Whether the lookup passes over the table's default route: `suppress_prefixlength 0`.
    package var ignoresDefaultRoute: Bool = false
    /// Whether the rule matches the packets that its selectors do not: `not`.
    package var isInverted: Bool = false
    /// Whether it has the protocol `kernel`, which new rules get for the same reason as a `Route`.
    package var isProtected = true

    package init(
        family: AddressFamily = AddressFamily.ipv4, priority: UInt32, action: Action, mark: UInt32 = 0, mask: UInt32 = 0,
        source: CIDR? = nil, destination: CIDR? = nil, transport: Statement.Transport? = nil,
        sourcePorts: ClosedRange<Int>? = nil, destinationPorts: ClosedRange<Int>? = nil, isForOwnPackets: Bool = false,
        isInverted: Bool = false, isProtected: Bool = true
    ) {
        self.family = family
        self.priority = priority
        self.action = action
        self.mark = mark
        self.mask = mask
        self.source = source
        self.destination = destination
        self.transport = transport
        self.sourcePorts = sourcePorts
        self.destinationPorts = destinationPorts
        self.inputInterface = isForOwnPackets ? "lo" : nil
        self.isInverted = isInverted
        self.isProtected = isProtected
    }

    package var table: UInt32? { if case .lookUp(let table) = self.action { table } else { nil } }

    private static let headerLength = MemoryLayout<fib_rule_hdr>.size

    func message(_ type: Int, flags: CInt = 0) -> NetlinkMessage {
        var attributes: [NetlinkAttribute] = [.init(FRA_PRIORITY, .host(self.priority))]
        var action = FR_ACT_NOP
        if case .lookUp(let table) = self.action {
            action = FR_ACT_TO_TBL
            attributes.append(.init(FRA_TABLE, .host(table)))
        } else if case .goto(let target) = self.action {
            action = FR_ACT_GOTO
            attributes.append(.init(FRA_GOTO, .host(target)))
        } else if self.action == .unreachable {
            action = FR_ACT_UNREACHABLE
        }
        if self.mask != 0 { attributes += [.init(FRA_FWMARK, .host(self.mark)), .init(FRA_FWMASK, .host(self.mask))] }
        if let source { attributes.append(.init(FRA_SRC, source.network.bytes)) }
        if let destination { attributes.append(.init(FRA_DST, destination.network.bytes)) }
        if let transport { attributes.append(.init(FRA_IP_PROTO, [transport.rawValue])) }
        for case (let attribute, let ports?) in [(FRA_SPORT_RANGE, self.sourcePorts), (FRA_DPORT_RANGE, self.destinationPorts)] {
            attributes.append(.init(attribute, [UInt8].host(UInt16(ports.lowerBound)) + .host(UInt16(ports.upperBound))))
        }
        if let inputInterface { attributes.append(.init(FRA_IIFNAME, .text(inputInterface))) }
        if self.ignoresDefaultRoute { attributes.append(.init(FRA_SUPPRESS_PREFIXLEN, .host(UInt32(0)))) }
        // In a deletion, it keeps the kernel from taking another program's rule for this one.
        if self.isProtected { attributes.append(.init(FRA_PROTOCOL, [UInt8(RTPROT_KERNEL)])) }
        let header: [UInt8] = [
            self.family.code, UInt8(self.destination?.length ?? 0), UInt8(self.source?.length ?? 0), self.typeOfService, 0, 0, 0,
            UInt8(action),
        ]
        let options = [UInt8].host(UInt32(self.isInverted ? FIB_RULE_INVERT : 0))
        return NetlinkMessage(type: UInt16(type), flags: flags, header: header + options, attributes: attributes)
    }

    /// Call this before adding a route to any table but the main one. A kernel without policy routing, for which it throws, would
    /// put that route into the main table.
    package static func all(_ family: AddressFamily) throws(KernelError) -> [RoutingRule] {
        var rules: [RoutingRule] = []
        let header = [family.code] + [UInt8](repeating: 0, count: Self.headerLength - 1)
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        do {
            try socket.dump(NetlinkMessage(type: UInt16(RTM_GETRULE), header: header)) { rules.append(Self.parse($0, family)) }
        } catch {
            guard error.code == EOPNOTSUPP || error.code == EAFNOSUPPORT else { throw error }
            throw KernelError(lacking: [family == .ipv4 ? .policyRouting : .ipv6PolicyRouting])
        }
        return rules
    }

    private static func parse(_ body: ArraySlice<UInt8>, _ family: AddressFamily) -> RoutingRule {
        let attributes = NetlinkAttributes(body.dropFirst(Self.headerLength))
        let number = { (type: Int) in attributes[type]?.integer(UInt32.self) ?? 0 }
        let byte = { (offset: Int) in Int(body.dropFirst(offset).integer(UInt8.self)) }
        let action: Action =
            switch byte(7) {
            case FR_ACT_TO_TBL: .lookUp(table: number(FRA_TABLE))
            case FR_ACT_GOTO: .goto(number(FRA_GOTO))
            case FR_ACT_NOP: .nothing
            case FR_ACT_UNREACHABLE: .unreachable
            default: .other
            }
        func range(_ type: Int, length: Int) -> CIDR? {
            attributes[type].flatMap { IPAddress(packed: $0) }.map { CIDR(around: $0, length: length) }
        }
        func ports(_ type: Int) -> ClosedRange<Int>? {
            guard let bytes = attributes[type] else { return nil }
            let first = Int(bytes.integer(UInt16.self))
            return first...max(first, Int(bytes.dropFirst(2).integer(UInt16.self)))
        }
        var rule = RoutingRule(
            family: family, priority: number(FRA_PRIORITY), action: action, mark: number(FRA_FWMARK), mask: number(FRA_FWMASK),
            source: range(FRA_SRC, length: byte(2)), destination: range(FRA_DST, length: byte(1)),
            transport: attributes[FRA_IP_PROTO]?.first.flatMap(Statement.Transport.init), sourcePorts: ports(FRA_SPORT_RANGE),
            destinationPorts: ports(FRA_DPORT_RANGE),
            isInverted: body.dropFirst(8).integer(CInt.self) & FIB_RULE_INVERT != 0,
            isProtected: attributes[FRA_PROTOCOL]?.first == UInt8(RTPROT_KERNEL))
        rule.typeOfService = UInt8(byte(3))
        rule.inputInterface = attributes[FRA_IIFNAME]?.text
        rule.ignoresDefaultRoute = attributes[FRA_SUPPRESS_PREFIXLEN]?.integer(UInt32.self) == 0
        return rule
    }
}
