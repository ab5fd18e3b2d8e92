import TestKit
import Workloads

/// Executes a schedule: picks the victims of each fault, injects it, undoes it after its time, and records what happened.
final class FaultRunner: Sendable {
    private struct State {
        var records: [FaultRecord] = []
        var skipped: [String] = []
        /// The victims of the active faults, once per fault.
        var faulted: [String] = []
        var roundRobin = RoundRobin()
        var injections = 0
        var isUnsafe = false
    }

    /// Faults that wait for each other can run late. None starts later than this after the end of the schedule.
    private static let maxOverrun = Duration.seconds(10)

    private let executor: any FaultExecutor
    private let monitor: ClusterMonitor
    private let recordsHandoffs: Bool
    private let log: @Sendable (String) -> Void
    private let state = MutexBox(State())

    init(
        _ executor: any FaultExecutor, _ monitor: ClusterMonitor, recordsHandoffs: Bool = false,
        log: @escaping @Sendable (String) -> Void
    ) {
        self.executor = executor
        self.monitor = monitor
        self.recordsHandoffs = recordsHandoffs
        self.log = log
    }

    var records: [FaultRecord] { self.state.with { $0.records }.sorted { $0.number < $1.number } }
    var skipped: [String] { self.state.with { $0.skipped } }
    var injections: Int { self.state.with { $0.injections } }

    /// Returns when `duration` is over and every fault is undone, or as soon as it is unsafe to continue. Cancellation undoes
    /// the active faults.
    func run(_ schedule: [ScheduledFault], for duration: Duration) async throws {
        let start = ContinuousClock.now
        let deadline = start + duration + Self.maxOverrun
        try await withThrowingDiscardingTaskGroup { group in
            for fault in schedule where !self.state.with({ $0.isUnsafe }) {
                try await Task.sleep(until: start + fault.at, clock: .continuous)
                if self.executor.allowsOverlap {
                    group.addTask { try await self.execute(fault, notAfter: deadline) }
                } else {
                    try await self.execute(fault, notAfter: deadline)
                }
            }
        }
        if !self.state.with({ $0.isUnsafe }) { try await Task.sleep(until: start + duration, clock: .continuous) }
    }

    /// Executes the faults of a sequence one at a time, each after `recovery` and its pause.
    func runInTurn(_ sequence: [ScheduledFault], numberedFrom first: Int, after recovery: () async throws -> Void) async throws {
        for (index, var fault) in sequence.enumerated() {
            fault.number = first + index
            try await recovery()
            try await Task.sleep(for: fault.at)
            // Again, so that the victim is chosen from a current view of a healthy cluster.
            try await recovery()
            try await self.execute(fault, notAfter: .now + Self.maxOverrun)
        }
    }

    private func execute(_ scheduled: ScheduledFault, notAfter deadline: ContinuousClock.Instant) async throws {
        let now = monotonicSeconds()
        var record = FaultRecord(number: scheduled.number, action: scheduled.name, victims: [], began: now, there: now)
        do {
            // Wait before choosing victims: the cluster may come back with another leader.
            if ContinuousClock.now <= deadline { try await self.executor.waitUntilSafe() }
            guard ContinuousClock.now <= deadline else { throw FaultError.skipped("the run is out of time") }
            try Task.checkCancellation()
            let fault = try await self.reserveVictims(scheduled)
            defer { self.release(fault.victims) }
            let before = self.recordsHandoffs ? await self.monitor.process(of: fault.victims[0]) : nil
            try await self.injectAndUndo(fault, &record)
            if let before, let after = await self.monitor.process(of: fault.victims[0]) {
                record.handoff = HandoffRecord(before: before, after: after)
            }
        } catch FaultError.skipped(let reason) {
            self.state.with { $0.skipped.append("\(scheduled.name): \(reason)") }
            return self.log("\(scheduled.name): skipped, \(reason)")
        } catch FaultError.unsafe(let reason) {
            // Logged even after cancellation: the operator must learn what was left behind.
            self.log("\(scheduled.name): \(reason)")
            record.problem = reason
            self.state.with { $0.isUnsafe = true }
        } catch {
            try Task.checkCancellation()
            self.log("\(scheduled.name): \(error)")
            if error is FaultError { record.problem = "\(error)" } else { record.failure = "\(error)" }
        }
        try Task.checkCancellation()
        self.state.with { [record] in $0.records.append(record) }
    }

    private func injectAndUndo(_ fault: ResolvedFault, _ record: inout FaultRecord) async throws {
        self.log(fault.text)
        self.state.with { $0.injections += 1 }
        (record.victims, record.others) = (fault.victims + fault.others, fault.others)
        record.began = monotonicSeconds()
        record.there = record.began
        let undo = try await self.executor.inject(fault)
        if !fault.action.takesEffectAtOnce { record.there = monotonicSeconds() }
        if let undo {
            try? await Task.sleep(for: fault.lasts ?? .zero)
            record.undoing = monotonicSeconds()
            try await undo()
        }
        record.ended = monotonicSeconds()
    }

    private func reserveVictims(_ fault: ScheduledFault) async throws -> ResolvedFault {
        var candidates = self.executor.candidates
        if fault.plan.who == .etcdLeader { candidates.etcdLeader = await self.executor.etcdLeader() }
        let view: ClusterView? = self.executor.verifiedView ?? self.monitor.latest
        let selection = self.state.with { state in
            let selection = TargetResolver.resolve(
                fault, candidates: candidates, view: view, faulted: state.faulted, roundRobin: &state.roundRobin)
            state.faulted += selection.victims
            return selection
        }
        if let reason = selection.reason { throw FaultError.skipped(reason) }
        return ResolvedFault(
            number: fault.number, action: fault.plan.action, victims: selection.victims, others: selection.others,
            lasts: fault.lasts)
    }

    private func release(_ victims: [String]) {
        self.state.with { state in
            for name in victims { if let index = state.faulted.firstIndex(of: name) { state.faulted.remove(at: index) } }
        }
    }
}

extension FaultAction {
    /// Whether the effect starts with the operator's first step rather than when the injection returns.
    fileprivate var takesEffectAtOnce: Bool {
        [.drain, .move, .rotateToken, .changeAccess, .replaceVoter, .dropFleet].contains(self)
    }
}
