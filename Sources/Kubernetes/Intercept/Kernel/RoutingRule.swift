import CNetlink

/// A policy routing rule, as in ip-rule(8).
struct RoutingRule: Hashable {
    var family: AddressFamily
    var priority: UInt32
    var table: UInt32
    var mark: UInt32 = 0
    /// 0 if the rule does not look at the mark.
    var mask: UInt32 = 0

    private static let headerLength = MemoryLayout<fib_rule_hdr>.size

    /// A new rule has the protocol `kernel`, for the same reason as a `Route`.
    func message(_ type: Int, flags: CInt = 0) -> NetlinkMessage {
        var attributes: [NetlinkAttribute] = [.init(FRA_PRIORITY, .host(self.priority)), .init(FRA_TABLE, .host(self.table))]
        if self.mask != 0 { attributes += [.init(FRA_FWMARK, .host(self.mark)), .init(FRA_FWMASK, .host(self.mask))] }
        if type == RTM_NEWRULE { attributes.append(.init(FRA_PROTOCOL, [UInt8(RTPROT_KERNEL)])) }
        let header: [UInt8] = [self.family.code, 0, 0, 0, 0, 0, 0, UInt8(FR_ACT_TO_TBL), 0, 0, 0, 0]
        return NetlinkMessage(type: UInt16(type), flags: flags, header: header, attributes: attributes)
    }

    static func all(_ family: AddressFamily) throws(InterceptError) -> [RoutingRule] {
        var rules: [RoutingRule] = []
        let header = [family.code] + [UInt8](repeating: 0, count: Self.headerLength - 1)
        try NetlinkSocket(NETLINK_ROUTE).dump(NetlinkMessage(type: UInt16(RTM_GETRULE), header: header)) { body in
            let attributes = NetlinkAttributes(body.dropFirst(Self.headerLength))
            let number = { (type: Int) in attributes[type]?.integer(UInt32.self) ?? 0 }
            rules.append(
                RoutingRule(
                    family: family, priority: number(FRA_PRIORITY), table: number(FRA_TABLE), mark: number(FRA_FWMARK),
                    mask: number(FRA_FWMASK)))
        }
        return rules
    }
}
