import TunnelWire

/// Decides when `RestartWatch` looks, and which of its findings are reported. Sans-IO.
///
/// A finding counts once it was seen twice in a row, so a file that is just being saved, or one lost DNS query, raises no alert.
/// While anything is wrong the watch looks more often, so a repair shows soon.
struct RiskSchedule {
    /// With the default heartbeat, that is every ten minutes.
    private static let roundsPerThoroughOne: Int = 20

    private var rounds: Int = 0
    private var suspected: Set<String> = []

    /// Whether this round reads certificates and state although the configuration is unchanged.
    var isThorough: Bool { (self.rounds + 1).isMultiple(of: Self.roundsPerThoroughOne) }

    func pause(heartbeatInterval: Duration) -> Duration {
        max(heartbeatInterval, .seconds(1)) * (self.suspected.isEmpty ? 30 : 5)
    }

    /// Ends a round, and returns what to report.
    mutating func confirm(_ found: [DaemonReport.Finding]) -> [DaemonReport.Finding] {
        defer { self.suspected = Set(found.map(\.subject)) }
        self.rounds += 1
        return found.filter { self.suspected.contains($0.subject) }
    }
}
