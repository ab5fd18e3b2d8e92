import Support
import Workloads

/// Checks the latency of successful requests against that of the control. Failed requests count towards `failed_KIND` instead.
enum LatencyChecker {
    /// A request in flight when a fault is injected may fail, so it may also be slow: such requests use up what is left of the
    /// `failed_KIND` budget.
    static func slowest(_ expectation: Expectation, _ kind: Observation.Kind, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let answered = run.requests(kind).filter { $0.what == .done }
        guard !answered.isEmpty else { return .inconclusive(expectation, "no request of this kind succeeded") }
        guard let control = run.controlSlowest(kind) else { return .inconclusive(expectation, "there was no control") }
        let slow = answered.filter { ($0.took ?? 0) > limit.inSeconds + run.allowance(control) }
        let hit = slow.filter(run.wasInFlight)
        let isAllowed = hit.count <= self.allowed(kind, run)
        let wrong = isAllowed ? slow.filter { !run.wasInFlight($0) } : slow
        let others = isAllowed && !hit.isEmpty ? self.without(hit, answered) : answered
        let slowest = others.compactMap(\.took).max() ?? 0
        let note = isAllowed && !hit.isEmpty ? "; \(self.count(hit.count)) in flight during an injection" : ""
        return .timed(
            expectation, holds: wrong.isEmpty, excess: slowest - limit.inSeconds - run.allowance(control), control: control,
            "slowest \(readable(slowest)) (control \(readable(control)))\(note)",
            wrong.map { "\(run.clock($0.t)) \($0.who), HTTP/\($0.http): \(readable($0.took ?? 0))" })
    }

    /// What is left of the scenario's budget of failed requests.
    private static func allowed(_ kind: Observation.Kind, _ run: RunAnalysis) -> Int {
        let all = run.requests(kind)
        for case .failed(kind, let count) in run.scenario.expectations {
            if count == .inFlight { return .max }
            return count.limit(of: all.count, faults: run.history.faults.count) - all.count { $0.what == .failed }
        }
        return 0
    }

    private static func without(_ hit: [Observation], _ answered: [Observation]) -> [Observation] {
        let least = hit.compactMap(\.took).min() ?? 0
        return answered.filter { ($0.took ?? 0) < least || !hit.contains($0) }
    }

    private static func count(_ number: Int) -> String { number == 1 ? "1 slower one was" : "\(number) slower ones were" }

    static func p99(_ expectation: Expectation, _ kind: Observation.Kind, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let answered = run.requests(kind).filter { $0.what == .done }
        guard let p99 = Quantiles(answered.compactMap(\.took)).value(0.99) else {
            return .inconclusive(expectation, "no request of this kind succeeded")
        }
        guard let control = run.controlQuantile(0.99, kind) else { return .inconclusive(expectation, "there was no control") }
        return .timed(
            expectation, holds: p99 <= limit.inSeconds + run.allowance(control),
            excess: p99 - limit.inSeconds - run.allowance(control),
            control: control,
            "p99 \(readable(p99)) (control \(readable(control)))")
    }
}
