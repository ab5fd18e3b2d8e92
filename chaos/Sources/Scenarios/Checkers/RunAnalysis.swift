import Workloads

/// A history with the indexes and queries that the checkers share.
struct RunAnalysis {
    /// A control request slower than this many seconds means that the machine was overloaded.
    static let busy = 0.1
    /// A control request slower than this means that the machine stalled, which can also explain failed requests.
    static let standstill = 1.0
    /// Overload explains a delay of at most this multiple of the control's latency.
    static let blame = 10.0
    /// Seconds after a stall in which requests may still fail because of it, while connections are re-established.
    private static let aftermath = 5.0

    let scenario: Scenario
    let history: History
    /// The requests started between `began` and `ended`, in time order.
    private let requests: [Observation.Kind: [Observation]]
    private let controls: [Observation.Kind: [Observation]]
    /// The `new` and `get` requests, in time order.
    let shortRequests: [Observation]
    /// The slowest short request of the control, in seconds; 0 without a control, which makes every limit stricter.
    let controlSlowestShort: Double
    private let standstills: [(kind: Observation.Kind, from: Double, to: Double)]
    /// Every server that appears in a view.
    let servers: Set<String>

    init(_ scenario: Scenario, _ history: History) {
        self.scenario = scenario
        self.history = history
        func grouped(_ all: [Observation]) -> [Observation.Kind: [Observation]] {
            let inRun = all.filter { $0.isRequest && $0.t >= history.began && $0.t < history.ended }
            return Dictionary(grouping: inRun.sorted { $0.t < $1.t }, by: \.kind)
        }
        self.servers = Set(history.views.flatMap { $0.servers.map(\.name) })
        let requests = grouped(history.observations)
        self.requests = requests
        self.shortRequests = ((requests[.new] ?? []) + (requests[.get] ?? [])).sorted { $0.t < $1.t }
        let controls = grouped(history.control)
        self.controls = controls
        self.standstills = controls.values.joined().filter { ($0.took ?? 0) > Self.standstill }
            .map { ($0.kind, $0.t, $0.t + ($0.took ?? 0)) }
        self.controlSlowestShort = ((controls[.new] ?? []) + (controls[.get] ?? [])).compactMap(\.took).max() ?? 0
    }

    func requests(_ kind: Observation.Kind) -> [Observation] { self.requests[kind] ?? [] }
    func controls(_ kind: Observation.Kind) -> [Observation] { self.controls[kind] ?? [] }

    /// The short requests started in an interval. A binary search: a long run has many requests and many faults.
    func shortRequests(from begin: Double, to end: Double) -> ArraySlice<Observation> {
        func first(_ t: Double) -> Int {
            var (low, high) = (0, self.shortRequests.count)
            while low < high {
                let middle = (low + high) / 2
                if self.shortRequests[middle].t < t { low = middle + 1 } else { high = middle }
            }
            return low
        }
        let (one, next) = (first(begin), first(end))
        return self.shortRequests[one..<max(one, next)]
    }

    var openedStreams: Int {
        self.history.observations.count { ($0.kind == .watch || $0.kind == .exec) && $0.what == .opened }
    }

    /// The streams that ended before the workloads were told to stop.
    var brokenStreams: [Observation] {
        self.history.observations.filter {
            ($0.kind == .watch || $0.kind == .exec) && $0.what == .ended && self.isWithinRun($0.t)
        }
    }

    func isWithinRun(_ t: Double) -> Bool { t >= self.history.began && t < self.history.ended }

    /// In seconds; nil without a control.
    func controlSlowest(_ kind: Observation.Kind) -> Double? { self.controls[kind]?.compactMap(\.took).max() }

    /// Whether the control shows a stall during the request or just before it.
    func stalled(during request: Observation) -> Bool {
        self.stalled(from: request.t, to: request.t + (request.took ?? 0), kinds: [.new, .get, request.kind])
    }

    func stalled(from begin: Double, to end: Double, kinds: Set<Observation.Kind> = [.new, .get]) -> Bool {
        self.standstills.contains { kinds.contains($0.kind) && $0.from <= end && $0.to + Self.aftermath >= begin }
    }

    func controlQuantile(_ share: Double, _ kind: Observation.Kind) -> Double? {
        Quantiles(self.controls(kind).compactMap(\.took)).value(share)
    }

    /// What is added to a time limit: the control's latency, capped so that overload cannot hide a regression.
    func allowance(_ control: Double) -> Double { min(control, Self.busy) }

    /// The median latency of the successful requests on new connections.
    var medianOfNew: Duration {
        .seconds(Quantiles(self.requests(.new).filter { $0.what == .done }.compactMap(\.took)).value(0.5) ?? 0)
    }

    var clients: [String] { Set(self.shortRequests.map(\.who)).sorted() }

    /// Whether the request was in flight when a fault was injected.
    func wasInFlight(_ request: Observation) -> Bool {
        let end = request.t + (request.took ?? 0)
        return self.history.faults.contains { request.t <= $0.there && end >= $0.began }
    }

    /// The time since the start of the run, as `M:SS.T`.
    func clock(_ t: Double) -> String {
        let tenths = Int((abs(t - self.history.began) * 10).rounded())
        let (minutes, seconds) = (tenths / 600, tenths / 10 % 60)
        return "\(t < self.history.began ? "-" : "")\(minutes):\(seconds < 10 ? "0" : "")\(seconds).\(tenths % 10)"
    }
}

extension FaultRecord {
    /// When it ended, or took effect if it has no end.
    var over: Double { max(self.there, self.ended ?? self.there) }

    /// Whether the victims neither send nor answer. A graceful stop announces itself, so it does not count.
    var silencesVictims: Bool { ["kill", "kill_and_lose_disk", "stop", "reboot", "hang", "replace_voter"].contains(self.action) }

    var text: String { "\(self.action) \(self.victims.joined(separator: ", "))" }
}
