import Workloads

/// Judges long streams.
enum StreamJudge {
    /// No event comes later than this, and none stays away: each watch goes on, on whatever connection, from its last event. What a
    /// two-way stream brings counts as well: of the streams of a link that went silent, only some may be watches.
    static func latestEvent(_ promise: Promise, _ limit: Duration, _ run: JudgedRun) -> Verdict {
        let isFlow: (Observation) -> Bool = {
            ($0.kind == .watch || $0.kind == .exec) && $0.what == .flow && $0.t >= run.evidence.began
        }
        let all = run.evidence.observations.filter(isFlow)
        let flows = all.filter { $0.kind == .watch }
        guard !flows.isEmpty else { return .void(promise, "no event came at all") }
        let control = run.evidence.control.filter(isFlow).compactMap(\.took).max() ?? 0
        let latest = all.compactMap(\.took).max() ?? 0
        let limitSeconds = limit.inSeconds + run.allowance(control)
        let late = all.filter { ($0.took ?? 0) > limitSeconds }
            .map { "\(run.clock($0.t)) \($0.who) \($0.kind.rawValue), HTTP/\($0.http): \(readable($0.took ?? 0)) late" }
        let absent = self.absent(flows, limitSeconds, run)
        return .timed(
            promise, holds: late.isEmpty && absent.isEmpty, excess: absent.isEmpty ? latest - limitSeconds : .infinity,
            control: control,
            "latest \(readable(latest)) after it happened (control \(readable(control)))"
                + (absent.isEmpty ? "" : "; some never came"), absent + late)
    }

    /// Who lacks events at the end that were due longer ago than promised: a watch that stays silent has no late events.
    private static func absent(_ flows: [Observation], _ limit: Double, _ run: JudgedRun) -> [String] {
        let traffic = run.scenario.traffic
        let each = Int((run.evidence.ended - run.evidence.began - limit) * 1_000) / max(1, traffic.eventInterval)
        guard each > 0 else { return [] }
        var came: [String: Int] = [:]
        for flow in flows { came[flow.who, default: 0] += flow.count ?? 0 }
        // One more or less for each watch is a matter of where the time begins.
        let due = traffic.watches * (each - 1)
        var details = came.sorted { $0.key < $1.key }.filter { $0.value < due }
            .map { "\($0.key): \($0.value) events came, of \(due) that were due" }
        let silent = run.scenario.stage.clients - came.count
        if silent > 0 { details.append("\(silent) clients got no event at all") }
        return details
    }

    /// No stream is silent when the traffic ends, or is not there: a stream that nobody closes and that brings nothing any more would
    /// break no other promise.
    static func streamsGoOn(_ promise: Promise, _ run: JudgedRun) -> Verdict {
        let traffic = run.scenario.traffic
        guard traffic.watches + traffic.execs + traffic.mapped > 0 else {
            return .of(promise, holds: true, "there were to be none")
        }
        let opened = run.evidence.observations.count { $0.what == .opened }
        guard opened > 0 else { return .void(promise, "no long stream was opened") }
        if run.evidence.control.contains(where: { $0.what == .silent }) {
            return .void(promise, "even past the tunnel a stream was silent at the end")
        }
        // What leads through a server that was ended for good has nowhere to go.
        let gone = Set(run.evidence.faults.filter { $0.action == "replace_voter" }.flatMap(\.victims))
        let silent = run.evidence.observations.filter { $0.what == .silent && !gone.contains($0.who) }
        return .of(
            promise, holds: silent.isEmpty, "\(silent.count) were silent at the end",
            silent.map { "\(run.clock($0.t)) \($0.who) \($0.kind.rawValue), HTTP/\($0.http): \($0.why ?? "no reason")" })
    }

    static func broken(_ promise: Promise, _ count: Promise.Count, _ run: JudgedRun) -> Verdict {
        let opened = run.evidence.observations.count { ($0.kind == .watch || $0.kind == .exec) && $0.what == .opened }
        guard opened > 0 else { return .void(promise, "no long stream was opened") }
        let broken = run.brokenStreams
        let limit = count.limit(of: opened, faults: run.evidence.faults.count)
        return .of(
            promise, holds: broken.count <= limit, "\(broken.count) of \(opened) broke (at most \(limit))",
            broken.map { "\(run.clock($0.t)) \($0.who) \($0.kind.rawValue), HTTP/\($0.http): \($0.why ?? "no reason")" })
    }
}
