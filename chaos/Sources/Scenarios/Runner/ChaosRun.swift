import Support
import TestKit
import Workloads

/// One run of a scenario: start the workloads, execute the schedule, wait for convergence, check the history.
package struct ChaosRun: Sendable {
    package var scenario: Scenario
    package let duration: Duration
    package let seed: UInt64
    /// Receives one line per event.
    package var log: @Sendable (String) -> Void = { _ in }
    /// Receives the progress line once a second, and nil at the end.
    package var progress: @Sendable (String?) -> Void = { _ in }

    /// - Parameter duration: overrides the scenario's.
    package init(_ scenario: Scenario, duration: Duration? = nil, seed: UInt64) {
        self.scenario = scenario
        self.duration = duration ?? scenario.duration
        self.seed = seed
    }

    var schedule: [ScheduledFault] { Schedule.make(self.scenario, duration: self.duration, seed: self.seed) }
    var sequence: [ScheduledFault] { Schedule.sequence(self.scenario, seed: self.seed) }

    /// Without the time that the cluster takes to recover between the faults of a sequence.
    var totalDuration: Duration {
        let sequence = self.sequence.reduce(Duration.zero) { $0 + $1.at + ($1.lasts ?? .zero) }
        return self.scenario.warmup + max(self.duration, sequence) + self.scenario.settle
    }

    /// How long the next fault of a sequence waits for the cluster to converge.
    private static let recoveryTimeout = Duration.seconds(30)

    func run(on system: some SystemUnderTest) async throws -> ChaosOutcome {
        let recordsHandoffs = self.scenario.expectations.contains { if case .handoff = $0 { true } else { false } }
        let faults = FaultRunner(system.executor, system.monitor, recordsHandoffs: recordsHandoffs, log: self.log)
        let observations = MutexBox<[Observation]>([])
        var history: History
        do {
            history = try await withThrowingDiscardingTaskGroup { background in
                defer { background.cancelAll() }
                background.addTask { await system.monitor.run() }
                try await system.startWorkloads()
                background.addTask { await self.follow(system, faults, into: observations) }
                return try await self.execute(faults, on: system)
            }
        } catch {
            await system.stopWorkloads()
            throw error
        }
        await system.stopWorkloads()
        let all = (observations.with { $0 } + system.takeObservations()).sorted { $0.t < $1.t }
        (history.observations, history.control) = (all.filter { !$0.isControl }, all.filter(\.isControl))
        history.views = system.monitor.views
        try await system.complete(&history)
        return ChaosOutcome(
            scenario: self.scenario, duration: self.duration, seed: self.seed, verdicts: Checker.check(self.scenario, history),
            history: history)
    }

    private func execute(_ faults: FaultRunner, on system: some SystemUnderTest) async throws -> History {
        let began = monotonicSeconds()
        try await Task.sleep(for: self.scenario.warmup)
        async let timed: Void = faults.run(self.schedule, for: self.duration)
        try await faults.runInTurn(self.sequence, numberedFrom: self.schedule.count) {
            _ = try await system.waitForAgreement(within: Self.recoveryTimeout)
        }
        try await timed
        let (healed, settled) = (monotonicSeconds(), ContinuousClock.now + self.scenario.settle)
        let agreement = try await system.waitForAgreement(within: self.scenario.settle)
        try await Task.sleep(until: settled, clock: .continuous)
        var history = History(began: began, healed: healed, ended: monotonicSeconds())
        (history.faults, history.skipped, history.agreement) = (faults.records, faults.skipped, agreement)
        return history
    }

    /// Collects observations and reports progress until the task is cancelled.
    private func follow(_ system: some SystemUnderTest, _ faults: FaultRunner, into all: MutexBox<[Observation]>) async {
        let start = ContinuousClock.now
        var (done, failed, slowest) = (0, 0, 0.0)
        await repeatedly(pausing: .seconds(1)) {
            let new = system.takeObservations()
            all.with { $0 += new }
            for request in new where request.isRequest && !request.isControl {
                if request.what == .done { done += 1 } else { failed += 1 }
                slowest = max(slowest, request.took ?? 0)
            }
            self.progress(
                ProgressLine.text(
                    elapsed: .now - start, total: self.totalDuration, faults: faults.injections,
                    leader: system.monitor.latest?.leader, done: done, failed: failed, slowest: slowest))
        }
        self.progress(nil)
    }
}

extension SystemUnderTest {
    /// Polls until the cluster has converged or the time is up.
    func waitForAgreement(within timeout: Duration) async throws -> AgreementRecord {
        let start = ContinuousClock.now
        var record = AgreementRecord()
        while true {
            record.differences = await self.disagreements()
            let elapsed = ContinuousClock.now - start
            if record.differences.isEmpty { record.after = elapsed.inSeconds }
            if record.differences.isEmpty || elapsed >= timeout { return record }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}

/// The verdicts of a run and the history that they rest on.
package struct ChaosOutcome: Sendable {
    package var scenario: Scenario
    package var duration: Duration
    package var seed: UInt64
    package var verdicts: [Verdict]
    package var history: History

    package var isBroken: Bool { self.verdicts.contains { $0.outcome == .broken } }
    package var isInconclusive: Bool { self.verdicts.contains { $0.outcome == .inconclusive } }
}
