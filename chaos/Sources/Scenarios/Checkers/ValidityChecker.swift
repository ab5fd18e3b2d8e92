import Support
import Workloads

/// Checks that the run tested what its scenario describes: every fault was injected and every observation recorded.
enum ValidityChecker {
    static func verdicts(_ run: RunAnalysis) -> [Verdict] {
        var verdicts: [Verdict] = []
        let problems = run.history.faults.compactMap { fault in fault.problem.map { "\(fault.text): \($0)" } }
        let failed = run.history.faults.filter { $0.failure != nil }
        let absent = self.absent(run)
        if !failed.isEmpty {
            // A timeout proves nothing if the whole machine stalled.
            let stalled = failed.allSatisfy { run.stalled(from: $0.began, to: $0.began + Self.operationTimeout) }
            verdicts.append(
                Verdict(
                    expectation: "operations", outcome: stalled ? .inconclusive : .broken,
                    measured: "\(failed.count) were refused or timed out"
                        + (stalled ? " while the machine stalled" : ""),
                    details: failed.map { "\($0.text): \($0.failure ?? "")" }))
        }
        if !problems.isEmpty {
            verdicts.append(
                Verdict(
                    expectation: "faults", outcome: .inconclusive, measured: "\(problems.count) could not be injected or undone",
                    details: problems))
        } else if !run.scenario.faults.isEmpty, run.history.faults.isEmpty {
            verdicts.append(
                Verdict(
                    expectation: "faults", outcome: .inconclusive,
                    measured: "none was injected: the run was too short, or had no target",
                    details: run.history.skipped))
        } else if !absent.isEmpty {
            verdicts.append(
                Verdict(
                    expectation: "faults", outcome: .inconclusive, measured: "never injected: \(absent.joined(separator: ", "))",
                    details: run.history.skipped))
        }
        let unused: [String] = self.unusedApiservers(run)
        if !unused.isEmpty {
            verdicts.append(
                Verdict(
                    expectation: "apiservers", outcome: .inconclusive,
                    measured: "no long stream had reached \(unused.joined(separator: ", ")) before the first fault"))
        }
        if run.history.dropped > 0 {
            verdicts.append(
                Verdict(
                    expectation: "records", outcome: .inconclusive,
                    measured: "\(run.history.dropped) observations were lost: the machine was too slow to write them"))
        }
        return verdicts
    }

    /// On the node network, the death of a server tests little unless the apiserver beside it has long streams.
    private static func unusedApiservers(_ run: RunAnalysis) -> [String] {
        guard run.scenario.topology.hasNodeNetwork, run.scenario.traffic.execs > 0,
            let first = run.history.faults.map(\.began).min()
        else { return [] }
        let accepted: [Observation] = run.history.observations.filter { $0.kind == .exec && $0.what == .accepted && $0.t < first }
        let used: Set<String> = Set(accepted.map(\.who))
        return (1...run.scenario.topology.servers).map { "apiserver-\($0)" }.filter { !used.contains($0) }
    }

    /// The kinds of fault that were due and never injected. Randomly timed ones may miss a short run, so they do not count.
    private static func absent(_ run: RunAnalysis) -> [String] {
        let length = run.history.healed - run.history.began - run.scenario.warmup.inSeconds
        let injected = Set(run.history.faults.map(\.action))
        let due = run.scenario.faults.filter { plan in
            switch plan.timing {
            case .at(let time), .every(_, let time):
                // Undoing the last fault makes the run longer than its nominal duration.
                time.inSeconds + (plan.lasts?.upperBound.inSeconds ?? 0) < length - Self.margin
            case .random: false
            case .sequence: true
            }
        }
        return Set(due.map(\.action.name)).subtracting(injected).sorted()
    }

    private static let margin = 10.0
    /// How long the harness waits for an operation, in seconds.
    private static let operationTimeout = 40.0
}
