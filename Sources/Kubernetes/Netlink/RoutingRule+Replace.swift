import CNetlink
import Glibc

extension RoutingRule {
    /// Replaces some of the kernel's rules, without a moment in which neither the old nor the new ones apply.
    ///
    /// Rules of one priority apply in the order in which they were added, and a deletion hits the first rule that has at least the
    /// given selectors. So if anything differs at a priority, all its new rules are appended, and then the old ones are deleted from
    /// the front.
    /// - Parameter found: in the kernel's order.
    package static func replace(_ found: [RoutingRule], with wanted: [RoutingRule]) throws(KernelError) {
        let old: [UInt32: [RoutingRule]] = Dictionary(grouping: found, by: \.priority)
        let new: [UInt32: [RoutingRule]] = Dictionary(grouping: wanted, by: \.priority)
        let changed: [UInt32] = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted()
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        // The target of a `goto` comes first and goes last, because the kernel ignores a `goto` without one.
        for rule in changed.reversed().flatMap({ new[$0] ?? [] }) {
            // With NLM_F_EXCL, the kernel would take a rule for a duplicate of any that has more selectors.
            try socket.change(rule.message(RTM_NEWRULE, flags: NLM_F_CREATE), to: "add a routing rule")
        }
        // The rest of a half-deleted list is wrong, so one system call deletes all, which even SIGKILL does not interrupt.
        let deletions: [NetlinkMessage] = changed.flatMap { old[$0] ?? [] }.map { $0.message(RTM_DELRULE) }
        guard !deletions.isEmpty else { return }
        let codes: [CInt] = try socket.exchange(deletions).compactMap(\.code)
        if let code = codes.first(where: { $0 != 0 && $0 != ENOENT }) { throw KernelError("remove a routing rule", errno: code) }
    }
}
