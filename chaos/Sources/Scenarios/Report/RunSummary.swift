import AdminModel
import Workloads

/// The figures of `summary.md`. Times in seconds.
package struct RunSummary: Codable, Sendable, Equatable {
    /// One kind of request, through the tunnel and bypassing it.
    package struct Row: Codable, Sendable, Equatable {
        package var kind: Observation.Kind
        package var done: Int
        package var failed: Int
        /// Of successful requests.
        package var p50: Double?
        package var p99: Double?
        package var slowest: Double?
        package var controlP99: Double?
        package var controlSlowest: Double?
    }

    /// One kind of long stream.
    package struct StreamRow: Codable, Sendable, Equatable {
        package var kind: Observation.Kind
        package var opened: Int
        package var broken: Int
        /// Messages received.
        package var pieces: Int
        package var latest: Double?
    }

    /// The impact of one fault.
    package struct Effect: Codable, Sendable, Equatable {
        package var at: Double
        package var action: String
        package var victims: [String]
        package var lasted: Double?
        /// The failed requests and reset streams attributed to this fault and no other.
        package var failed: Int
        package var broken: Int
        /// The slowest short request, successful or not, until 5 s after the fault.
        package var slowest: Double?
        /// The recovery time; nil if another fault was active when this one ended.
        package var normalAfter: Double?
    }

    package var requests: [Row] = []
    package var streams: [StreamRow] = []
    package var effects: [Effect] = []
    /// Terms that had a leader.
    package var leaders: Int
    /// The share of short requests that succeeded; nil without any.
    package var answered: Double?
    /// The share of seconds in which no short request failed; nil without any.
    package var cleanSeconds: Double?
    /// The longest time in which a client got no response.
    package var longestSilence: Double?

    /// Seconds after its end for which a fault is still considered a cause.
    private static let aftermath = 5.0

    package init(_ scenario: Scenario, _ history: History) {
        let run = RunAnalysis(scenario, history)
        self.requests = Observation.Kind.allCases.compactMap { Self.row($0, run) }
        self.streams = [.watch, .exec].compactMap { Self.streamRow($0, run) }
        self.effects = Self.effects(run)
        self.leaders = Set(history.claims.filter { $0.t >= history.began }.map(\.term)).count
        let short = run.shortRequests
        guard !short.isEmpty else { return }
        let failed = short.filter { $0.what == .failed }
        self.answered = Double(short.count - failed.count) / Double(short.count)
        let (bad, seconds) = (Set(failed.map { Int($0.t) }), Set(short.map { Int($0.t) }))
        self.cleanSeconds = Double(seconds.count - bad.count) / Double(seconds.count)
        self.longestSilence = run.clients.map { run.longestSilence(of: $0).seconds }.max()
    }

    private static func row(_ kind: Observation.Kind, _ run: RunAnalysis) -> Row? {
        let all = run.requests(kind)
        guard !all.isEmpty else { return nil }
        let times = Quantiles(all.filter { $0.what == .done }.compactMap(\.took))
        let control = Quantiles(run.controls(kind).filter { $0.what == .done }.compactMap(\.took))
        return Row(
            kind: kind, done: all.count { $0.what == .done }, failed: all.count { $0.what == .failed }, p50: times.value(0.5),
            p99: times.value(0.99), slowest: times.max, controlP99: control.value(0.99), controlSlowest: control.max)
    }

    private static func streamRow(_ kind: Observation.Kind, _ run: RunAnalysis) -> StreamRow? {
        let own = run.history.observations.filter { $0.kind == kind }
        guard !own.isEmpty else { return nil }
        let flows = own.filter { $0.what == .flow && $0.t >= run.history.began }
        return StreamRow(
            kind: kind, opened: own.count { $0.what == .opened }, broken: run.brokenStreams.count { $0.kind == kind },
            pieces: flows.reduce(0) { $0 + ($1.count ?? 0) }, latest: flows.compactMap(\.took).max())
    }

    private static func effects(_ run: RunAnalysis) -> [Effect] {
        let faults = run.history.faults
        var effects = faults.map { fault in
            let recovery = run.lastBad(after: fault, control: run.controlSlowestShort).map { $0.t - fault.over } ?? 0
            return Effect(
                at: fault.began - run.history.began, action: fault.action, victims: fault.victims,
                lasted: fault.ended.map { $0 - fault.began }, failed: 0, broken: 0,
                slowest: run.shortRequests(from: fault.began, to: fault.over + Self.aftermath).compactMap(\.took).max(),
                normalAfter: run.overlaps(fault) ? nil : recovery)
        }
        // Faults overlap, so each failure goes to the most recent one that can have caused it. That makes the rows add up.
        func cause(from start: Double, to end: Double) -> Int? {
            faults.indices.filter { faults[$0].began <= end && start <= faults[$0].over + Self.aftermath }
                .max { faults[$0].began < faults[$1].began }
        }
        for request in Observation.Kind.allCases.flatMap(run.requests) where request.what == .failed {
            if let index = cause(from: request.t, to: request.t + (request.took ?? 0)) { effects[index].failed += 1 }
        }
        for stream in run.brokenStreams {
            if let index = cause(from: stream.t, to: stream.t) { effects[index].broken += 1 }
        }
        return effects
    }
}
