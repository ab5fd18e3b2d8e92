/// Checks that leaderships do not overlap, by the servers' logs, which share a clock. Comparing terms cannot show that: a deposed
/// leader that goes on acting has a term of its own.
enum LeadershipChecker {
    static func oneAtATime(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        let claims = run.history.claims
        guard !claims.isEmpty else { return .inconclusive(expectation, "no server logged that it leads") }
        var (longest, details) = (0.0, [String]())
        for (index, earlier) in claims.enumerated() {
            let end = self.end(of: earlier, run)
            for later in claims[(index + 1)...] where later.server != earlier.server && later.t < end {
                longest = max(longest, end - later.t)
                details.append(
                    "\(run.clock(later.t)) \(later.server) leads in term \(later.term), and \(earlier.server) in term "
                        + "\(earlier.term) for another \(readable(end - later.t))")
            }
        }
        // On an overloaded machine the old leader may log late that it has stepped down.
        return .timed(
            expectation, holds: details.isEmpty, excess: longest, control: run.controlSlowestShort,
            "\(claims.count) leaderships, \(details.count) overlaps", details)
    }

    /// When the server stepped down, exited, or was silenced by a fault.
    private static func end(of claim: LeaderClaim, _ run: RunAnalysis) -> Double {
        let history = run.history
        let steppedDown = history.leaderChanges.filter { $0.server == claim.server && $0.leader != claim.server }.map(\.t)
        let exited = history.lives.filter { $0.name == claim.server }.compactMap(\.ended)
        let silenced = history.faults.filter { $0.silencesVictims && $0.victims.contains(claim.server) }.map(\.began)
        return (steppedDown + exited + silenced).filter { $0 > claim.t }.min() ?? history.ended
    }
}
