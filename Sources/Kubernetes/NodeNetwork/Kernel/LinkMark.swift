import Netlink
import Settings

/// The mark of the sockets with which a worker dials. It keeps a link out of the device that the link carries.
package enum LinkMark {
    package static func value(_ intercept: InterceptSettings) -> UInt32 {
        intercept.mark >= .max - 1 ? .max - 2 : intercept.mark + 2
    }

    /// The mark for links to servers; 0 if it could change their route, and so cut the worker off. It asks the kernel.
    ///
    /// `NodeRules` hides the mark from other programs' firewalls. The kernel gets those rules before the device.
    package static func usable(_ intercept: InterceptSettings) -> UInt32 {
        // A process that cannot use netlink cannot set a mark either.
        guard (try? Interface.named(NodeNetworkSettings.interface)) != nil, NodeKernel.matchesSockets else { return 0 }
        return Self.rival(intercept) == nil ? Self.value(intercept) : 0
    }

    static func rival(_ intercept: InterceptSettings) -> RoutingRule? {
        // A kernel without IPv6 has no such rules to list.
        Self.rival(intercept, among: AddressFamily.all(hasIPv6: true).flatMap { (try? RoutingRule.all($0)) ?? [] })
    }

    static func rival(_ intercept: InterceptSettings, among rules: [RoutingRule]) -> RoutingRule? {
        rules.first { $0.isRival(for: Self.value(intercept), NodeRouteTables(intercept)) }
    }
}

extension RoutingRule {
    /// Whether it is another program's and tells the mark from none, as `fwmark 2/0xff` does on a machine with two providers.
    func isRival(for mark: UInt32, _ tables: NodeRouteTables) -> Bool {
        let wanted: UInt32 = self.mark & self.mask
        let matchesMark: Bool = mark & self.mask == wanted
        return matchesMark != (wanted == 0) && !RulePriorities.isOwn(self, tables: tables.all)
    }
}
