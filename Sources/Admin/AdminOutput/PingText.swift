import AdminModel
import Support

/// The lines of `gotunnelctl ping`.
package enum PingText {
    package static func line(_ probe: PingProbe) -> String {
        Self.line(probe, result: probe.reason ?? HumanText.roundTrip(probe.rttSeconds), note: nil)
    }

    /// One line for each path. That of the last probe comes last.
    package static func summary(of probes: [PingProbe]) -> String {
        var groups: [[PingProbe]] = []
        for probe in probes {
            let index: Int? = groups.firstIndex { $0[0].path == probe.path && $0[0].family == probe.family }
            groups.append((index.map { groups.remove(at: $0) } ?? []) + [probe])
        }
        return groups.map { group in
            let times: [Double] = group.compactMap(\.rttSeconds)
            var result: String = "\(times.count) of \(group.count) answered"
            if let least = times.min(), let most = times.max() {
                result +=
                    ", min \(HumanText.roundTrip(least)), avg \(HumanText.roundTrip(times.reduce(0, +) / Double(times.count))), "
                    + "max \(HumanText.roundTrip(most))"
            }
            let last: PingProbe = group[group.count - 1]
            return Self.line(last, result: result, note: Self.note(on: last))
        }.joined()
    }

    private static func note(on probe: PingProbe) -> String? {
        if let reason = probe.relayReason { return "relayed by a controller; not direct: \(reason)" }
        if let address = probe.address { return "direct, at \(address): \(probe.choice ?? "")" }
        guard probe.reason == nil, let address = probe.untunnelledAddress else { return nil }
        return "at \(address), without the tunnel"
    }

    private static func line(_ probe: PingProbe, result: String, note: String?) -> String {
        let path: String = probe.path.joined(separator: " > ") + (probe.family.map { " by \($0)" } ?? "")
        return PrintableText.clean("\(path): \(result)" + (note.map { " (\($0))" } ?? ""), limit: 1_000) + "\n"
    }
}
