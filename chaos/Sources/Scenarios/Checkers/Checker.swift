import Support
import Workloads

/// Checks the history of a run against the expectations of its scenario. Pure.
package enum Checker {
    package static func check(_ scenario: Scenario, _ history: History) -> [Verdict] {
        let run = RunAnalysis(scenario, history)
        return scenario.expectations.map { self.verdict($0, run) } + ValidityChecker.verdicts(run)
    }

    private static func verdict(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        switch expectation {
        case .failed(let kind, let count): AvailabilityChecker.failed(expectation, kind, count, run)
        case .slowest(let kind, let limit): LatencyChecker.slowest(expectation, kind, limit, run)
        case .p99(let kind, let limit): LatencyChecker.p99(expectation, kind, limit, run)
        case .slowestOverMedian(let margin): LatencyChecker.slowest(expectation, .new, run.medianOfNew + margin, run)
        case .longestSilence(let limit): AvailabilityChecker.longestSilence(expectation, limit, run)
        case .latestEvent(let limit): StreamChecker.latestEvent(expectation, limit, run)
        case .broken(let count): StreamChecker.broken(expectation, count, run)
        case .recovered(let limit): AvailabilityChecker.recovered(expectation, limit, run)
        case .affectedStreams(let fate): StreamEndChecker.affectedStreams(expectation, fate, run)
        case .handoff(let capacity): HandoffChecker.handoff(expectation, capacity: capacity, run)
        case .dialHedges(let share): HedgeChecker.dialHedges(expectation, share, run)
        case .failover(let limit): DetectionChecker.verdict(expectation, DetectionChecker.failover(within: limit, run))
        case .deathDetected(let limit): DetectionChecker.verdict(expectation, DetectionChecker.deathDetected(within: limit, run))
        case .noDeaths: DetectionChecker.noDeaths(expectation, run)
        case .leaderless(let limit): ClusterChecker.leaderless(expectation, limit, run)
        case .noFalseDeath: DeathChecker.noFalseDeath(expectation, run)
        case .portsKept: ClusterChecker.portsKept(expectation, run)
        case .oneLeaderAtATime: LeadershipChecker.oneAtATime(expectation, run)
        case .newPorts(let limit): OutageChecker.newPorts(expectation, limit, run)
        case .outageReported(let limit): OutageChecker.reported(expectation, limit, run)
        case .agreement(let limit): ClusterChecker.agreement(expectation, limit, run)
        case .restartedWithin(let limit): ProcessChecker.restartedWithin(expectation, limit, run)
        case .openFiles(let more): ProcessChecker.grown(expectation, more, run, { "\($0) file descriptors" }) { $0.openFiles }
        case .memory(let more): ProcessChecker.grown(expectation, more, run, { "\($0 >> 20) MiB" }) { $0.memory }
        case .noHarm: IntegrityChecker.noHarm(expectation, run)
        case .oneLeaderPerTerm: ClusterChecker.oneLeaderPerTerm(expectation, run)
        case .allAlive: ProcessChecker.allAlive(expectation, run)
        case .cleanLogs: ProcessChecker.cleanLogs(expectation, run)
        case .streamsGoOn: StreamChecker.streamsGoOn(expectation, run)
        }
    }
}
