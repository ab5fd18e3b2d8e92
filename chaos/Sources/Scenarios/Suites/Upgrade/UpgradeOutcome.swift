import Workloads

/// The `upgrade` report: figures from the history of its scenario.
struct UpgradeOutcome: ExperimentOutcome {
    /// One replacement, and what the traffic saw from its start to the start of the next.
    struct Round: Encodable, Sendable {
        let who: String
        /// Nil if the client was replaced.
        let server: String?
        /// On CLOCK_MONOTONIC.
        let beganMs: Double
        let endedMs: Double
        /// These are as in `HandoffRecord`.
        let carried: Int?
        let lost: Int
        let waitedMs: Double?
        let pids: [Int32]
        let isAnother: Bool
        let openFds: Int
        let residentBytes: Int
        /// Why the replacement failed.
        let problem: String?
        let openStreams: Int
        let longestStallMs: Double
        let longestBulkStallMs: Double
        let slowestRequestMs: Double
        let failedRequests: Int

        init(_ fault: FaultRecord, _ run: RunAnalysis) {
            let (handoff, period) = (fault.handoff, run.history.period(of: fault))
            self.server = fault.victims.first { run.servers.contains($0) }
            self.who = self.server.map { run.servers.count > 1 ? $0 : "server" } ?? "client"
            (self.beganMs, self.endedMs) = (fault.began * 1_000, fault.over * 1_000)
            (self.carried, self.lost, self.waitedMs) = (handoff?.carried, handoff?.lost ?? 0, handoff?.pause.map { $0 * 1_000 })
            self.pids = handoff.map { [$0.oldPid, $0.newPid] } ?? []
            self.isAnother = handoff?.isNewProcess ?? false
            (self.openFds, self.residentBytes) = (handoff?.openFds ?? 0, handoff?.residentBytes ?? 0)
            self.problem = fault.failure ?? fault.problem
            self.openStreams = run.history.openStreams(at: fault)
            let stalls = run.history.stalls.filter { period.contains($0.t) }
            self.longestStallMs = (stalls.filter { !$0.isBulk }.map(\.seconds).max() ?? 0) * 1_000
            self.longestBulkStallMs = (stalls.filter(\.isBulk).map(\.seconds).max() ?? 0) * 1_000
            let requests = run.requests(.new).filter { period.contains($0.t + ($0.took ?? 0)) }
            self.slowestRequestMs = requests.map(\.milliseconds).max() ?? 0
            self.failedRequests = requests.count { $0.what == .failed }
        }
    }

    let carrier: UpgradePlan.Method
    let who: UpgradePlan.Program
    let seed: UInt64
    let limit: Int?
    let rounds: [Round]
    let streams: Int
    /// Streams by how they ended.
    let ends: [String: Int]
    /// Corrupt streams by the kind of damage, at either end.
    let harms: [String: Int]
    let bytes: UInt64
    /// The sum over all backends.
    let farEnds: BackendStats
    /// The time between two writes. The stalls of the streams that are not bulk include it.
    let paceMs: Double
    let longestStallMs: Double
    let longestBulkStallMs: Double
    let requests: Int
    let failedRequests: Int
    let refusedRequests: Int
    /// Requests that failed while the control stalled too.
    let lateRequests: Int
    /// Why the first requests failed.
    let requestErrors: [String]
    let medianRequestMs: Double
    let slowestRequestMs: Double
    let slowestControlMs: Double
    let failures: [String]
    let inconclusive: [String]

    init(_ plan: UpgradePlan, _ result: ChaosOutcome) {
        let (run, streams) = (result.analysis, result.history.streams)
        (self.carrier, self.who, self.seed, self.limit) = (plan.method, plan.program, plan.seed, plan.capacity)
        self.rounds = result.history.faults.map { Round($0, run) }
        self.streams = streams.count
        self.ends = streams.map(\.end.rawValue).histogram
        self.farEnds = result.history.backends ?? BackendStats()
        self.harms = streams.compactMap(\.harm).histogram.merging(self.farEnds.harms, uniquingKeysWith: +)
        self.bytes = streams.reduce(0) { $0 + $1.bytes }
        self.paceMs = Double(plan.writes.milliseconds)
        self.longestStallMs = (streams.filter { !$0.isBulk }.map(\.longestGap).max() ?? 0) * 1_000
        self.longestBulkStallMs = (streams.filter(\.isBulk).map(\.longestGap).max() ?? 0) * 1_000
        let failed = run.requests(.new).filter { $0.what == .failed }
        let times = Quantiles(run.requests(.new).map(\.milliseconds))
        (self.requests, self.failedRequests, self.requestErrors) = (times.count, failed.count, run.reasons(of: failed))
        self.refusedRequests = failed.count(where: \.wasRefused)
        self.lateRequests = failed.count(where: run.stalled(during:))
        (self.medianRequestMs, self.slowestRequestMs) = (times.value(0.5) ?? 0, times.max ?? 0)
        self.slowestControlMs = (run.controlSlowest(.new) ?? 0) * 1_000
        (self.failures, self.inconclusive) = (result.failures, result.inconclusive)
    }

    var isInconclusive: Bool { !self.inconclusive.isEmpty }

    var lines: [String] {
        let columns = [
            "process", "streams", "carried", "reset", "pause", "total", "stall", "bulk stall", "slowest new", "failed", "fds",
            "MiB",
        ]
        let widths = [12] + columns.dropFirst().map { max(7, $0.count + 2) }
        let rows = self.rounds.map { round in
            let times = [
                round.waitedMs, round.endedMs - round.beganMs, round.longestStallMs, round.longestBulkStallMs,
                round.slowestRequestMs,
            ]
            let before: [Int?] = [round.openStreams, round.carried, round.lost]
            let after: [Int?] = [round.failedRequests, round.openFds, round.residentBytes >> 20]
            return [round.who] + (before + times.map { $0.map { Int($0) } } + after).map { $0.map(String.init) ?? "-" }
        }
        let backends = self.farEnds
        var lines = ["\(self.streams) streams, \(self.rounds.count) rounds by \(self.carrier) (\(self.who)); times in ms", ""]
        lines += ([columns] + rows).map { ReportText.row($0, widths: widths) }
        lines += [
            "",
            "streams          \(ReportText.counts(self.ends)); \(self.bytes / 1_000_000) MB; damage: \(ReportText.counts(self.harms))",
            "backends         \(backends.finished) finished, \(backends.reset) reset, \(backends.eof) truncated, \(backends.corrupt) corrupt",
            "longest stall    \(Int(self.longestStallMs)) ms with a write every \(Int(self.paceMs)) ms; bulk \(Int(self.longestBulkStallMs)) ms",
            "new connections  \(self.requests), \(self.failedRequests) failed (\(self.refusedRequests) refused); "
                + "median \(ReportText.number(self.medianRequestMs)) ms, slowest \(Int(self.slowestRequestMs)) ms, "
                + "control \(Int(self.slowestControlMs)) ms",
            "",
        ]
        return lines + self.failures.map { "BROKEN: \($0)" } + self.inconclusive.map { "inconclusive: \($0)" } + [self.result]
    }
}
