import Workloads

/// Checks that upgrades and restarts hand over every connection. If there are more than the handoff can carry, the excess may be
/// reset, but only as many as the new process reports.
enum HandoffChecker {
    /// Short requests in flight may take the place of this many streams in a handoff that is full.
    private static let headroom = 100

    /// Whether a handoff that carries at most `capacity` connections may have to reset some of `streams`.
    static func overflows(_ capacity: Int?, streams: Int) -> Bool { capacity.map { streams + self.headroom > $0 } ?? false }

    static func handoff(_ expectation: Expectation, capacity: Int?, _ run: RunAnalysis) -> Verdict {
        let history = run.history
        let overflows = self.overflows(capacity, streams: history.streams.count)
        let guaranteed = overflows ? (capacity ?? 0) - self.headroom : .max
        var violations = StreamEndChecker.integrityViolations(history) + history.skipped.map { "skipped: \($0)" }
        for fault in history.faults where ["upgrade", "restart"].contains(fault.action) && fault.failure == nil {
            violations += self.violations(of: fault, in: history, guaranteed: guaranteed).map {
                "\(run.clock(fault.began)) \(fault.text): \($0)"
            }
        }
        violations += self.streamViolations(history, guaranteed: guaranteed)
        if overflows { violations += self.unreportedLosses(run) }
        let finished = history.streams.count { $0.end == .finished }
        return .of(expectation, holds: violations.isEmpty, "\(finished) of \(history.streams.count) streams finished", violations)
    }

    private static func violations(of fault: FaultRecord, in history: History, guaranteed: Int) -> [String] {
        guard let handoff = fault.handoff, handoff.isNewProcess else { return ["the process was not replaced"] }
        guard let carried = handoff.carried else { return ["the new process started without a handoff"] }
        let open = history.openStreams(at: fault)
        var violations: [String] = []
        if open == 0 { violations.append("no stream was open") }
        if (handoff.oldPid == handoff.newPid) != (fault.action == "upgrade") {
            violations.append("the pid was \(handoff.oldPid) before and \(handoff.newPid) after")
        }
        if carried < min(open, guaranteed) { violations.append("\(carried) connections were handed over, \(open) were open") }
        if guaranteed == .max, handoff.lost > 0 { violations.append("\(handoff.lost) connections were reset") }
        return violations
    }

    private static func streamViolations(_ history: History, guaranteed: Int) -> [String] {
        func count(_ end: StreamResult.End) -> Int { history.streams.count { $0.end == end } }
        let (total, finished, backends) = (history.streams.count, count(.finished), history.backends ?? BackendStats())
        let checks = [
            (total == 0, "there were no streams"),
            (finished < min(total, guaranteed), "only \(finished) of \(total) streams finished with every byte"),
            (count(.open) > 0, "\(count(.open)) streams did not finish when both ends closed them"),
            (count(.eof) > 0, "\(count(.eof)) streams were truncated without a reset"),
            (backends.eof > 0, "\(backends.eof) streams were truncated without a reset at a backend"),
            (backends.finished != finished, "\(finished) streams finished, but \(backends.finished) at the backends"),
            (guaranteed == .max && backends.reset > 0, "\(backends.reset) streams were reset at a backend"),
        ]
        return checks.filter(\.0).map(\.1)
    }

    private static func unreportedLosses(_ run: RunAnalysis) -> [String] {
        let reported = run.history.faults.reduce(0) { $0 + ($1.handoff?.lost ?? 0) }
        let failed = run.requests(.new).filter { $0.what == .failed && !run.stalled(during: $0) }
        let seen = run.history.streams.count { $0.end == .reset } + failed.count
        let refused = failed.count(where: \.wasRefused)
        return (seen > reported ? ["\(seen) connections were reset, \(reported) were reported"] : [])
            + (refused > 0 ? ["\(refused) new connections were refused"] : [])
    }
}

extension History {
    /// The streams that a fault affects and that were open when it began.
    func openStreams(at fault: FaultRecord) -> Int {
        self.streams.count { $0.isOpen(at: fault.began) && fault.affects($0.server) }
    }
}

extension Observation {
    var wasRefused: Bool { self.why?.contains("refused") ?? false }
}
