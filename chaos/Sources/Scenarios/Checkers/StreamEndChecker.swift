import Support

/// Checks how the scenario's `streams` ended: those on a server that a fault hit as expected, all others not at all.
enum StreamEndChecker {
    private struct Violation {
        let text: String
        /// By how many seconds a time limit was missed; infinite for what no overload explains.
        let late: Double

        init(_ text: String, late: Double = .infinity) { (self.text, self.late) = (text, late) }
    }

    static func affectedStreams(_ expectation: Expectation, _ fate: StreamFate, _ run: RunAnalysis) -> Verdict {
        let (streams, faults) = (run.history.streams, run.history.faults)
        var violations = self.integrityViolations(run.history).map { Violation($0) }
        var affected = 0
        for stream in streams {
            let fault = faults.first { $0.affects(stream.server) }
            if fault != nil { affected += 1 }
            if let violation = self.violation(stream, fault, fate) {
                violations.append(
                    Violation("a stream on \(stream.server ?? "no server") \(violation.text)", late: violation.late))
            }
        }
        let measured = "\(affected) of \(streams.count) streams were affected, \(streams.count { !$0.survived }) ended early"
        // The run needs streams that the fault hits and, if those may end, streams that it spares. On a busy machine hedged opens
        // can put them all on one server.
        let missedAll = affected == 0 && (streams.isEmpty || !faults.isEmpty)
        if violations.isEmpty, missedAll || fate.kind != .survive && affected == streams.count {
            return .inconclusive(expectation, measured)
        }
        return .timed(
            expectation, holds: violations.isEmpty, excess: violations.map(\.late).max() ?? 0, control: run.controlSlowestShort,
            measured,
            violations.map(\.text))
    }

    /// What no fault excuses.
    static func integrityViolations(_ history: History) -> [String] {
        let counts = [
            (history.streams.count { $0.end == .corrupt }, "streams received corrupt data"),
            (history.backends?.corrupt ?? 0, "streams delivered corrupt data to a backend"),
            (history.streams.count { $0.end == .timeout || $0.end == .failed }, "streams never opened"),
        ]
        return counts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }
    }

    private static func violation(_ stream: StreamRecord, _ fault: FaultRecord?, _ fate: StreamFate) -> Violation? {
        if stream.survived {
            let mustEnd = fault != nil && (fate.kind == .resetWithin || fate.kind == .endWithin)
            return mustEnd ? Violation("stayed open, although its other end is gone") : nil
        }
        guard stream.end == .reset || stream.end == .eof, let ended = stream.ended else { return nil }
        guard let fault else { return Violation("ended (\(stream.end.rawValue)), although no fault hit that server") }
        if stream.end == .eof, fate.kind != .endWithin {
            return Violation("was truncated: it ended with a FIN instead of a reset")
        }
        let delay = ended - fault.began
        let isAllowed =
            switch fate.kind {
            case .survive: false
            case .resetWithin, .endWithin, .surviveOrResetWithin: (0...fate.time.inSeconds).contains(delay)
            case .finishOrResetAfter: delay >= fate.time.inSeconds
            }
        guard !isAllowed else { return nil }
        let isLate = fate.kind != .survive && delay > fate.time.inSeconds
        let text = "ended \(readable(abs(delay))) \(delay < 0 ? "before" : "after") the fault"
        return Violation(text, late: isLate ? delay - fate.time.inSeconds : .infinity)
    }
}
