import Workloads

/// What the reports of the suites read from a scenario run.
extension ChaosOutcome {
    var analysis: RunAnalysis { RunAnalysis(self.scenario, self.history) }
    var failures: [String] { self.lines(.broken) }
    var inconclusive: [String] { self.lines(.inconclusive) }

    private func lines(_ outcome: Verdict.Outcome) -> [String] {
        self.verdicts.filter { $0.outcome == outcome }.flatMap { verdict in
            ([verdict.measured] + verdict.details).map { "\(verdict.expectation): \($0)" }
        }
    }
}

extension RunAnalysis {
    /// When and why the first few of these requests failed.
    func reasons(of failed: [Observation]) -> [String] {
        failed.prefix(3).map { "at \(self.clock($0.t)): \($0.why ?? "unknown")" }
    }
}

extension Observation {
    var milliseconds: Double { (self.took ?? 0) * 1_000 }
}
