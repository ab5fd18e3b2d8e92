import Netlink

/// Finds the rule of iptables-legacy that has dropped a probe, by the counters before and after it. Pure.
enum LegacySuspects {
    /// Returns every rule that matches the probe and has counted at least the lost packets and bytes. Other traffic raises
    /// counters too, so a busy `-j DROP` may be named beside the guilty rule. Empty if the table has changed in between.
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
