import Workloads

/// Checks that no data was lost, repeated, reordered or corrupted.
enum IntegrityChecker {
    static func noHarm(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        guard !run.history.observations.isEmpty else { return .inconclusive(expectation, "nothing was observed") }
        if let harm = run.history.control.first(where: { $0.what == .harm }) {
            return .inconclusive(
                expectation, "the control, bypassing the tunnel, had an integrity error: \(harm.why ?? "no reason")")
        }
        let harms = run.history.observations.filter { $0.what == .harm }
        let again = self.replayed(run)
        func count(_ harm: Observation.Harm) -> Int { harms.filter { $0.harm == harm }.reduce(0) { $0 + ($1.count ?? 1) } }
        let details = harms.map { harm in
            "\(run.clock(harm.t)) \(harm.who) \(harm.kind.rawValue), HTTP/\(harm.http): "
                + "\(harm.count ?? 1) \(harm.harm?.rawValue ?? "wrong"): \(harm.why ?? "no reason")"
        }
        let truncated: [String] = self.truncated(run.history)
        // A reset stream is intact only up to the reset, so the counts mislead without this.
        let resets = run.openedStreams > 0 ? "; \(run.brokenStreams.count) of \(run.openedStreams) long streams were reset" : ""
        return .of(
            expectation, holds: harms.isEmpty && again.isEmpty && truncated.isEmpty,
            "\(count(.lost) + truncated.count) lost, \(count(.repeated) + again.count) repeated, \(count(.reordered)) reordered, "
                + "\(count(.corrupt)) corrupt\(resets)", details + again + truncated)
    }

    /// The `streams` that ended in order before their last byte. Only a backend that is killed closes its own sockets so.
    private static func truncated(_ history: History) -> [String] {
        let ofBackends: [FaultRecord] = history.faults.filter { $0.victims.contains { $0.hasPrefix("apiserver-") } }
        let cutShort: [StreamRecord] = history.streams.filter { stream in
            stream.end == .eof && !ofBackends.contains { $0.affects(stream.server) }
        }
        return cutShort.map { "a stream on \($0.server ?? "no server") ended with a FIN instead of a reset" }
            + Array(repeating: "a backend got a FIN instead of a reset", count: history.backends?.eof ?? 0)
    }

    /// Requests accepted twice without either server noticing: by two servers, or by one that restarted in between.
    private static func replayed(_ run: RunAnalysis) -> [String] {
        let known = Set(run.history.observations.filter { $0.what == .harm && $0.harm == .repeated }.compactMap(\.id))
        var acceptors: [String: String] = [:]
        var details: [String] = []
        for request in run.history.observations where request.what == .accepted {
            guard let id = request.id, !known.contains(id) else { continue }
            if let first = acceptors.updateValue(request.who, forKey: id) {
                details.append(
                    "\(run.clock(request.t)) \(request.kind.rawValue) \(id) was accepted by \(first), then by \(request.who)")
            }
        }
        return details
    }
}
