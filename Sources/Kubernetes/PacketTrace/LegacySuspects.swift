import Netlink

/// Finds the rule of iptables-legacy that has dropped a probe, by the counters before and after it. Pure.
enum LegacySuspects {
    /// One rule, unless other traffic has raised other counters in the same way. None if the table has changed meanwhile.
    static func among(
        _ before: [LegacyTable.Drop], _ after: [LegacyTable.Drop], in hook: Ruleset.Chain.Hook, packets: Int, bytes: Int
    ) -> [LegacyTable.Drop] {
        guard before.map(\.summary) == after.map(\.summary) else { return [] }
        let rises: [(drop: LegacyTable.Drop, packets: Int, bytes: Int)] = zip(before, after).map { old, new in
            (new, Int(clamping: new.packets) - Int(clamping: old.packets), Int(clamping: new.bytes) - Int(clamping: old.bytes))
        }
        let possible = rises.filter { $0.drop.hooks.contains(hook) && $0.packets >= packets && $0.bytes >= bytes }
        let exact = possible.filter { $0.packets == packets && $0.bytes == bytes }
        return (exact.isEmpty ? possible : exact).map(\.drop)
    }
}
