import Addresses
import CNetlink

/// A policy routing rule, as in ip-rule(8).
struct RoutingRule: Hashable {
    enum Action: Hashable {
        case lookUp(table: UInt32)
        /// Continues at the rule with this priority.
        case goto(UInt32)
        case nothing
        case other
    }

    var family = AddressFamily.ipv4
    var priority: UInt32
    var action: Action
    var mark: UInt32 = 0
    /// 0 if the rule does not look at the mark.
    var mask: UInt32 = 0
    var source: CIDR?
    var destinationPort: Int?
    /// It matches every packet that this machine has not made itself: `not iif lo`.
    var isForForwarding = false
    /// Whether it has the protocol `kernel`, which new rules get for the same reason as a `Route`.
    var isProtected = true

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
        }
        if self.mask != 0 { attributes += [.init(FRA_FWMARK, .host(self.mark)), .init(FRA_FWMASK, .host(self.mask))] }
        if let source { attributes.append(.init(FRA_SRC, source.network.bytes)) }
        if let port = self.destinationPort {
            attributes.append(.init(FRA_DPORT_RANGE, .host(UInt16(port)) + .host(UInt16(port))))
        }
        if self.isForForwarding { attributes.append(.init(FRA_IIFNAME, .text("lo"))) }
        if type == RTM_NEWRULE { attributes.append(.init(FRA_PROTOCOL, [UInt8(RTPROT_KERNEL)])) }
        let header: [UInt8] = [self.family.code, 0, UInt8(self.source?.length ?? 0), 0, 0, 0, 0, UInt8(action)]
        let options = [UInt8].host(UInt32(self.isForForwarding ? FIB_RULE_INVERT : 0))
        return NetlinkMessage(type: UInt16(type), flags: flags, header: header + options, attributes: attributes)
    }

    static func all(_ family: AddressFamily) throws(InterceptError) -> [RoutingRule] {
        var rules: [RoutingRule] = []
        let header = [family.code] + [UInt8](repeating: 0, count: Self.headerLength - 1)
        try NetlinkSocket(NETLINK_ROUTE).dump(NetlinkMessage(type: UInt16(RTM_GETRULE), header: header)) { body in
            rules.append(Self.parse(body, family))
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
            default: .other
            }
        return RoutingRule(
            family: family, priority: number(FRA_PRIORITY), action: action, mark: number(FRA_FWMARK), mask: number(FRA_FWMASK),
            source: attributes[FRA_SRC].flatMap { IPAddress(packed: $0) }.map { CIDR(around: $0, length: byte(2)) },
            destinationPort: attributes[FRA_DPORT_RANGE].map { Int($0.integer(UInt16.self)) },
            isForForwarding: attributes[FRA_IIFNAME]?.text == "lo" && body.dropFirst(8).integer(CInt.self) & FIB_RULE_INVERT != 0,
            isProtected: attributes[FRA_PROTOCOL]?.first == UInt8(RTPROT_KERNEL))
    }
}
