import Support
import Workloads

/// One row of the `continuity` report.
struct ContinuityOutcome: ExperimentOutcome {
    /// Figures from the history of a run, in milliseconds.
    struct Figures: Encodable, Sendable {
        /// New connections. Those in flight at the fault are left out if the scenario lets them fail.
        let requests: Int
        let failed: Int
        /// Why the first ones failed.
        let failures: [String]
        let underWay: Int
        let underWayFailed: Int
        let median: Double
        let p99: Double
        let slowest: Double
        let controlSlowest: Double
        /// The limit for `slowest`, if there is one.
        let allowed: Double?
        let streams: Int
        /// How the streams on the affected server ended, and those on the others.
        let struck: [String: Int]
        let others: [String: Int]
        /// From the fault to the last reset of an affected stream.
        let lastReset: Double?
        /// The longest time without a byte on a stream that survived.
        let longestGap: Double
        let broken: [String]
        let isVoid: Bool

        init(_ result: ChaosOutcome) {
            let (run, history) = (result.analysis, result.history)
            let inFlight = run.requests(.new).filter(run.wasInFlight)
            let mayFail = result.scenario.expectations.contains(.failed(.new, .inFlight))
            let counted = run.requests(.new).filter { !mayFail || !run.wasInFlight($0) }
            let failed = counted.filter { $0.what == .failed }
            let times = Quantiles(counted.filter { $0.what == .done }.map(\.milliseconds))
            (self.requests, self.failed, self.failures) = (counted.count, failed.count, run.reasons(of: failed))
            (self.underWay, self.underWayFailed) = (inFlight.count, inFlight.count { $0.what == .failed })
            (self.median, self.p99, self.slowest) = (times.value(0.5) ?? 0, times.value(0.99) ?? 0, times.max ?? 0)
            let control = run.controlSlowest(.new) ?? 0
            self.controlSlowest = control * 1_000
            let limits = result.scenario.expectations.compactMap { expectation -> Duration? in
                switch expectation {
                case .slowest(.new, let limit): limit
                case .slowestOverMedian(let margin): run.medianOfNew + margin
                default: nil
                }
            }
            self.allowed = limits.min().map { ($0.inSeconds + run.allowance(control)) * 1_000 }

            let isAffected = { (stream: StreamRecord) in history.faults.contains { $0.affects(stream.server) } }
            let affected = history.streams.filter(isAffected)
            self.streams = history.streams.count
            self.struck = affected.map(\.end.rawValue).histogram
            self.others = history.streams.filter { !isAffected($0) }.map(\.end.rawValue).histogram
            let lastReset = affected.filter { $0.end == .reset }.compactMap(\.ended).max()
            self.lastReset = lastReset.map { ($0 - (history.faults.first?.began ?? $0)) * 1_000 }
            self.longestGap = (history.streams.filter(\.survived).map(\.longestGap).max() ?? 0) * 1_000
            self.broken = result.failures
            self.isVoid = result.failures.isEmpty && !result.inconclusive.isEmpty
        }
    }

    let name: String
    let title: String
    let judgement: Figures
    /// How many earlier attempts were inconclusive.
    let voided: Int
    let folder: String

    var failures: [String] { self.judgement.broken }
    var isInconclusive: Bool { self.judgement.isVoid }

    private static let widths = [34, 6, 7, 8, 8, 8, 9]

    var heading: [String] {
        [
            ReportText.row(["fault", "new", "failed", "median", "p99", "slowest", "control"], widths: Self.widths) + "  result",
            ReportText.row(["", "", "", "ms", "ms", "ms", "ms"], widths: Self.widths),
        ]
    }

    var lines: [String] {
        let figures = self.judgement
        let times = [figures.median, figures.p99, figures.slowest, figures.controlSlowest].map(ReportText.number)
        let row = ReportText.row([self.title, "\(figures.requests)", "\(figures.failed)"] + times, widths: Self.widths)
        let resets = figures.lastReset.map { " (last reset after \(readable($0 / 1_000)))" } ?? ""
        let streams =
            "    affected streams: \(ReportText.counts(figures.struck))\(resets); others: \(ReportText.counts(figures.others))"
        return ["\(row)  \(self.result)"] + (figures.streams > 0 ? [streams] : [])
    }
}
