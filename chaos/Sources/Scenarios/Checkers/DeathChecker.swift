import Workloads

/// Checks the failure detector for false positives.
enum DeathChecker {
    /// Seconds after a fault in which a death may still be declared: missed probes raise a suspicion, which needs time to expire.
    private static let grace = 5.0
    /// The suspicion timeout in seconds: a server is declared dead only after a longer silence.
    private static let silence = 2.0

    static func noFalseDeath(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        guard !run.history.views.isEmpty else { return .inconclusive(expectation, "no cluster status was recorded") }
        let all = run.history.deathReports.filter { run.isWithinRun($0.t) }
        let wrong = all.filter { report in
            !run.history.faults.contains { fault in
                let begin = min(fault.began, fault.there)
                let end = max(fault.there, fault.ended ?? run.history.healed) + Self.grace
                return report.t >= begin && report.t <= end && fault.explains(report)
            }
        }
        // An overloaded machine delays every process alike.
        return .timed(
            expectation, holds: wrong.isEmpty, excess: Self.silence, control: run.controlSlowestShort,
            "\(all.count) deaths declared, \(wrong.count) of them false",
            wrong.map { "\(run.clock($0.t)) \($0.server) declared \($0.peer) dead" })
    }
}

extension FaultRecord {
    private static let cutting: Set<String> = ["cut", "cut_one_way", "flap", "ring"]

    /// Whether the fault justifies the report: either server is silent, or the path between them is. A server that is slow,
    /// drained, out of file descriptors or disk, or on a lossy link is still reachable.
    fileprivate func explains(_ report: DeathReport) -> Bool {
        if self.silencesVictims {
            return self.victims.contains(report.peer) || self.victims.contains(report.server)
        }
        guard Self.cutting.contains(self.action), self.victims.contains(report.peer), self.victims.contains(report.server)
        else { return false }
        return self.others.isEmpty || self.others.contains(report.peer) != self.others.contains(report.server)
    }
}
