import Support
import Workloads

/// Checks long-lived streams.
enum StreamChecker {
    /// No event is late or missing; a watch resumes from its last event on a new connection. Bidirectional streams count too,
    /// because a silent link may carry no watch.
    static func latestEvent(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let isFlow: (Observation) -> Bool = {
            ($0.kind == .watch || $0.kind == .exec) && $0.what == .flow && $0.t >= run.history.began
        }
        let all = run.history.observations.filter(isFlow)
        let flows = all.filter { $0.kind == .watch }
        guard !flows.isEmpty else { return .inconclusive(expectation, "no event arrived") }
        let control = run.history.control.filter(isFlow).compactMap(\.took).max() ?? 0
        let latest = all.compactMap(\.took).max() ?? 0
        let limitSeconds = limit.inSeconds + run.allowance(control)
        let late = all.filter { ($0.took ?? 0) > limitSeconds }
            .map { "\(run.clock($0.t)) \($0.who) \($0.kind.rawValue), HTTP/\($0.http): \(readable($0.took ?? 0)) late" }
        let absent = self.absent(flows, limitSeconds, run)
        return .timed(
            expectation, holds: late.isEmpty && absent.isEmpty, excess: absent.isEmpty ? latest - limitSeconds : .infinity,
            control: control,
            "at most \(readable(latest)) late (control \(readable(control)))"
                + (absent.isEmpty ? "" : "; some never arrived"), absent + late)
    }

    /// The clients that lack overdue events at the end. A stalled watch reports no late event, so it is caught by the count.
    private static func absent(_ flows: [Observation], _ limit: Double, _ run: RunAnalysis) -> [String] {
        let traffic = run.scenario.traffic
        let each = Int((run.history.ended - run.history.began - limit) * 1_000) / max(1, traffic.eventInterval)
        guard each > 0 else { return [] }
        var received: [String: Int] = [:]
        for flow in flows { received[flow.who, default: 0] += flow.count ?? 0 }
        // One event per watch depends on the phase at which the run starts.
        let due = traffic.watches * (each - 1)
        var details = received.sorted { $0.key < $1.key }.filter { $0.value < due }
            .map { "\($0.key): \($0.value) of \(due) events arrived" }
        let silent = run.scenario.topology.clients - received.count
        if silent > 0 { details.append("\(silent) clients received no event") }
        return details
    }

    /// Every stream is open and flowing at the end. A stream that stalls without closing would violate no other expectation.
    static func streamsGoOn(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        let traffic = run.scenario.traffic
        guard traffic.watches + traffic.execs + traffic.mapped > 0 else {
            return .of(expectation, holds: true, "the scenario has no long streams")
        }
        let opened = run.history.observations.count { $0.what == .opened }
        guard opened > 0 else { return .inconclusive(expectation, "no long stream was opened") }
        if run.history.control.contains(where: { $0.what == .silent }) {
            return .inconclusive(expectation, "a stream of the control, bypassing the tunnel, stalled")
        }
        // Streams through a server that was removed for good cannot recover.
        let gone = Set(run.history.faults.filter { $0.action == "replace_voter" }.flatMap(\.victims))
        let silent = run.history.observations.filter { $0.what == .silent && !gone.contains($0.who) }
        return .of(
            expectation, holds: silent.isEmpty, "\(silent.count) were stalled at the end",
            silent.map { "\(run.clock($0.t)) \($0.who) \($0.kind.rawValue), HTTP/\($0.http): \($0.why ?? "no reason")" })
    }

    static func broken(_ expectation: Expectation, _ count: Expectation.Count, _ run: RunAnalysis) -> Verdict {
        let opened = run.openedStreams
        guard opened > 0 else { return .inconclusive(expectation, "no long stream was opened") }
        let broken = run.brokenStreams
        let limit = count.limit(of: opened, faults: run.history.faults.count)
        return .of(
            expectation, holds: broken.count <= limit, "\(broken.count) of \(opened) broke (at most \(limit))",
            broken.map { "\(run.clock($0.t)) \($0.who) \($0.kind.rawValue), HTTP/\($0.http): \($0.why ?? "no reason")" })
    }
}
