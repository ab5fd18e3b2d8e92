import Addresses
import CNetlink
import Glibc
import Netlink
import Settings

/// The routing rule and the routes that deliver intercepted packets to this machine:
///
///     ip rule add priority 90 fwmark MARK lookup TABLE
///     ip route add local DESTINATION dev lo table TABLE metric OWNER
///
/// The rule matches the whole mark, and the table has only the intercepted destinations. So the marks of other programs divert
/// nothing, and with `src_valid_mark` the check of a packet's source finds no local route.
package struct PolicyRouting: Sendable {
    /// The routes' metric says which ruleset they belong to.
    enum Owner: UInt32 {
        case apiserver = 1
        case pods = 2
    }

    private let mark: UInt32
    private let table: UInt32
    private let families: [AddressFamily]

    private static let loopback: UInt32 = 1
    /// How many former addresses of the apiserver keep their route, for the connections that were made to them.
    private static let formerAddressLimit = 256

    package init(_ settings: InterceptSettings, hasIPv6: Bool) {
        self.mark = settings.mark
        self.table = UInt32(settings.routeTable)
        self.families = AddressFamily.all(hasIPv6: hasIPv6)
    }

    /// The kernel checks the capability before it parses a request, so one that is too short to do anything shows whether it is there.
    static func checkPermission() throws(KernelError) {
        let request = NetlinkMessage(type: UInt16(RTM_NEWROUTE), header: [AddressFamily.ipv4.code, 0, 0, 0])
        if try NetlinkSocket(NETLINK_ROUTE).request(request) == EPERM {
            throw KernelError("change routing and firewall rules", errno: EPERM)
        }
    }

    /// Gives the owner the routes for these sets. Returns whether a route or the rule was missing.
    func install(_ sets: [Ruleset.NamedSet], of owner: Owner) throws(KernelError) -> Bool {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        let found = try self.destinations(of: owner)
        let wanted = Set(sets.flatMap(\.destinations))
        let missing: Set<CIDR> = wanted.subtracting(found)
        for destination in missing {
            let message = self.route(to: destination, of: owner).message(RTM_NEWROUTE, flags: NLM_F_CREATE | NLM_F_EXCL)
            try socket.change(message, to: "set up policy routing", unless: EEXIST)
        }
        var lacksRule: Bool = false
        for family in self.families {
            let rules: [RoutingRule] = try RoutingRule.all(family)
            let own: [RoutingRule] = rules.filter(self.isOwn)
            if own.isEmpty { lacksRule = true }
            try RoutingRule.replace(own, with: [self.rule(family, RulePriorities(among: rules, table: self.table))])
        }
        let stale = found.subtracting(wanted).dropFirst(owner == .apiserver ? Self.formerAddressLimit : 0)
        try Self.delete(stale.map { self.route(to: $0, of: owner).message(RTM_DELROUTE) })
        if owner == .apiserver { try SourceRules.set(for: sets.flatMap(\.endpoints), table: self.table) }
        return lacksRule || !missing.isEmpty
    }

    /// Throws unless the kernel delivers intercepted packets for the address to this machine.
    func verify(_ address: IPAddress) throws(KernelError) {
        if let route = try Route.lookUp(address, .init(mark: self.mark)), route.isLocal { return }
        throw KernelError(
            "another program's routing rule takes the packets first; see ip rule, and give it a priority above 93")
    }

    func destinations(of owner: Owner) throws(KernelError) -> Set<CIDR> {
        var found = Set<CIDR>()
        for family in self.families {
            found.formUnion(try Route.all(in: self.table, family) { $0.metric == owner.rawValue }.map(\.destination))
        }
        return found
    }

    func remove() throws(KernelError) {
        for family in self.families {
            try RoutingRule.replace(try RoutingRule.all(family).filter(self.isOwn), with: [])
        }
        for owner in [Owner.apiserver, .pods] { try self.removeRoutes(of: owner) }
    }

    func removeRoutes(of owner: Owner) throws(KernelError) {
        if owner == .apiserver { try SourceRules.set(for: [], table: self.table) }
        try Self.delete(try self.destinations(of: owner).map { self.route(to: $0, of: owner).message(RTM_DELROUTE) })
    }

    private static func delete(_ messages: [NetlinkMessage]) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        for message in messages { try socket.change(message, to: "remove policy routing", unless: ENOENT, ESRCH) }
    }

    /// Other programs' rules that take intercepted packets first, or that use the same table; as `ip rule` shows them.
    package func conflicts() throws(KernelError) -> [String] {
        let rules = try RoutingRule.all(.ipv4)
        let priority = RulePriorities(among: rules, table: self.table).interception
        return rules.filter { rule in
            let takesOurs = rule.mask != 0 && self.mark & rule.mask == rule.mark && rule.priority < priority
            let sharesTable: Bool = rule.action == .lookUp(table: self.table) && rule.priority != priority
            return takesOurs || sharesTable
        }.map { "\($0.priority): fwmark 0x\(String($0.mark, radix: 16))/0x\(String($0.mask, radix: 16))" }
    }

    private func isOwn(_ rule: RoutingRule) -> Bool {
        rule.isProtected && rule.table == self.table && rule.mark == self.mark && rule.mask == .max
    }

    private func rule(_ family: AddressFamily, _ priorities: RulePriorities) -> RoutingRule {
        RoutingRule(
            family: family, priority: priorities.interception, action: .lookUp(table: self.table), mark: self.mark, mask: .max)
    }

    private func route(to destination: CIDR, of owner: Owner) -> Route {
        Route(destination: destination, table: self.table, metric: owner.rawValue, isLocal: true, interface: Self.loopback)
    }
}
