import Netlink

/// Finds the rule of iptables-legacy that has dropped a probe, by the counters before and after it. Pure.
enum LegacySuspects {
    /// All that may have: other traffic raises counters too, and nothing tells it from the probe's. None if the table has changed.
    /// - Parameter packet: one of the `packets` that were lost.
    static func among(
        _ before: [LegacyTable.Drop], _ after: [LegacyTable.Drop], in hook: Ruleset.Chain.Hook, losing packet: TraceEvent.Packet,
        packets: Int, bytes: Int
    ) -> [LegacyTable.Drop] {
        guard before.map(\.summary) == after.map(\.summary) else { return [] }
        return zip(before, after).filter { old, new in
            let hasCountedThem: Bool = new.packets >= old.packets &+ UInt64(packets) && new.bytes >= old.bytes &+ UInt64(bytes)
            return hasCountedThem && new.hooks.contains(hook) && new.selector.mayMatch(packet)
        }.map(\.1)
    }
}
