import AdminModel
import Support

/// The lines of `gotunnelctl ping`.
package enum PingText {
    package static func line(_ probe: PingProbe) -> String {
        Self.line(probe, result: probe.reason ?? HumanText.roundTrip(probe.rttSeconds))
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
            return Self.line(group[group.count - 1], result: result)
        }.joined()
    }

    private static func line(_ probe: PingProbe, result: String) -> String {
        let path: String = probe.path.joined(separator: " > ") + (probe.family.map { " by \($0)" } ?? "")
        let note: String? =
            probe.relayReason.map { "not direct: \($0)" } ?? probe.address.map { "at \($0): \(probe.choice ?? "")" }
            ?? (probe.reason == nil ? probe.untunnelledAddress.map { "at \($0), without the tunnel" } : nil)
        return PrintableText.clean("\(path): \(result)" + (note.map { " (\($0))" } ?? ""), limit: 1_000) + "\n"
    }
}
