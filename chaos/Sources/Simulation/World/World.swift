import ClusterAPI
import ClusterCore
import Support
import TunnelWire

/// A cluster in one process: machines with drifting clocks and slow disks, links with TCP's failure modes, clients, operators and
/// faults. Everything derives from one seed, so a seed replays the same run, event for event.
package struct World {
    let plan: SimulationPlan
    /// Simulated nanoseconds.
    package internal(set) var now: Int64 = 0
    var places: [Place] = []
    var indices: [ServerName: Int] = [:]
    /// How many machines are configured as peers; the remaining ones join later.
    let bootstrapCount: Int
    var paths: Paths
    var links: [Link?] = []
    var freeLinks: [Int] = []
    var linkSerial: UInt64 = 0
    /// For each (machine, peer), the slot of their link, or -1. Row-major.
    var ends: [Int]
    var dials: [DialState]
    var queue = EventQueue<WorldEvent>()
    var nodeRandom: SeededGenerator
    var networkRandom: SeededGenerator
    var faultRandom: SeededGenerator
    var clientRandom: SeededGenerator
    var faults: FaultPlan
    var clients: ClientPlan
    var operators = OperatorPlan()
    var checks: Checks
    package internal(set) var coverage = Coverage()
    package internal(set) var digest = Digest()
    package internal(set) var events: UInt64 = 0
    package internal(set) var violations: [Violation] = []
    package internal(set) var trace: TraceLog?
    /// Whether to record every message that is sent, for scripts.
    package var recordsMessages = false
    package internal(set) var messages: [SentMessage] = []
    /// The answers to `request` and `administer` in a scripted run.
    package internal(set) var answers: [UInt64: RequestOutcome] = [:]
    var lastRequest: UInt64 = 0

    package init(_ plan: SimulationPlan) {
        self.plan = plan
        var random = SeededGenerator(seed: plan.seed &* 0x9e37_79b9 &+ 0x51ed)
        self.bootstrapCount = plan.nodes ?? 3 + random.below(5)
        let extra = plan.isScripted || self.bootstrapCount > 20 ? 0 : random.below(3)
        let count = self.bootstrapCount + extra
        let profile = plan.isScripted ? .local : Paths.Profile.allCases[random.below(3)]
        self.paths = Paths(count: count, profile: profile, random: &random)
        self.ends = Array(repeating: -1, count: count * count)
        self.dials = Array(repeating: DialState(), count: count * count)
        self.nodeRandom = random.fork()
        self.networkRandom = random.fork()
        self.faultRandom = random.fork()
        self.clientRandom = random.fork()
        self.faults = FaultPlan(random: &self.faultRandom)
        self.clients = ClientPlan(servers: count, random: &self.clientRandom)
        self.checks = Checks(count: count)
        self.trace = plan.traces ? TraceLog(sink: plan.traceSink) : nil
        for index in 0..<count {
            let rate = plan.isScripted ? 1 : 0.9 + 0.2 * random.fraction()
            let clock = SimulatedClock(offset: random.span(.zero ... .seconds(100_000)), rate: rate)
            let place = Place(index: index, clock: clock, disk: SimulatedDisk(id: .random(using: &random)))
            self.indices[place.name] = index
            self.places.append(place)
        }
        self.begin(&random)
    }

    private mutating func begin(_ random: inout SeededGenerator) {
        for index in self.places.indices {
            self.plan(.start(place: index, .own), after: self.plan.isScripted ? 0 : random.span(.zero ... .seconds(1)))
        }
        self.plan(.watch, after: 500_000_000)
        guard !self.plan.isScripted else { return }
        self.plan(.fault, after: 3_000_000_000)
        self.plan(.clients, after: 1_000_000_000)
        self.plan(.operators, after: 20_000_000_000)
    }

    var count: Int { self.places.count }

    // MARK: Running

    mutating func plan(_ event: WorldEvent, after span: Int64) { self.queue.push(event, at: self.now + max(0, span)) }

    /// Runs until `time`, or until an invariant is violated.
    mutating func run(until time: Int64) {
        while self.violations.isEmpty, let at = self.queue.nextAt, at <= time, let (_, event) = self.queue.pop() {
            self.now = at
            self.events += 1
            self.dispatch(event)
        }
        if self.violations.isEmpty { self.now = max(self.now, time) }
    }

    package mutating func run(for span: Duration) { self.run(until: self.now + span.wholeNanoseconds) }

    mutating func violate(_ invariant: Invariant, _ what: String?) {
        guard let what else { return }
        self.violations.append(Violation(invariant: invariant, at: self.now, text: what))
        self.note { _ in "VIOLATION of \(invariant.rawValue): \(what)" }
    }

    /// The text is built only if there is a trace.
    mutating func note(_ text: (World) -> String) {
        guard self.trace != nil else { return }
        let line = text(self)
        self.trace?.add(line, at: self.now)
    }

    // MARK: Events

    private mutating func dispatch(_ event: WorldEvent) {
        if let place = event.process, self.places[place].isPaused {
            self.places[place].backlog.append(event)
            return
        }
        switch event {
        case .timer(let place, let at): self.timer(place, at)
        case .arrival(let link, let from, let channel, let packet): self.arrive(link, from, channel, packet)
        case .read(let link, let from, let packet): self.read(link, from, packet)
        case .flush(let link, let from): self.flush(link, from)
        case .linkUp(let link, let place): self.linkUp(link, place)
        case .dataUp(let link, let place): self.dataUp(link, place)
        case .linkEnd(let link, let place, let ending): self.end(link, place, ending)
        case .dial(let from, let to, let at): self.dial(from, to, at)
        case .refused(let from, let incarnation, let to):
            if self.isAlive(from, incarnation) { self.feed(.dialRefused(self.places[to].name), to: from) }
        case .watch: self.watch()
        case .written(let place, let incarnation): self.written(place, incarnation)
        case .resume(let place): self.resume(place)
        case .start(let place, let choice): self.start(place, choice)
        case .stop(let place, let incarnation): if self.isAlive(place, incarnation) { self.finishLeaving(place) }
        case .repair(let cut): self.repair(cut)
        case .calmDisk(let place): self.places[place].writeTime = Place.calmWrites
        case .tell(let place, let incarnation, let event): if self.isAlive(place, incarnation) { self.feed(event, to: place) }
        case .closed(let place, let incarnation, let port, let token):
            if self.isAlive(place, incarnation) { self.closed(place, port, token) }
        case .fault: self.nextFault()
        case .clients: self.nextClientAction()
        case .rush(let place): self.rush(place)
        case .operators: self.nextOperatorAction()
        }
    }

    func isAlive(_ place: Int, _ incarnation: Int) -> Bool {
        self.places[place].incarnation == incarnation && self.places[place].isRunning
    }

    private mutating func resume(_ place: Int) {
        guard self.places[place].isPaused else { return }
        self.places[place].isPaused = false
        self.note { "\($0.places[place].name) resumes, \($0.places[place].backlog.count) events late" }
        // The real driver reads pending input before it declares a link silent.
        self.hearEverybody(place)
        while !self.places[place].isPaused, let event = self.places[place].backlog.popFirst() {
            self.events += 1
            self.dispatch(event)
        }
    }
}

extension WorldEvent {
    /// The machine whose process must be running to handle this event.
    fileprivate var process: Int? {
        switch self {
        case .timer(let place, _), .linkUp(_, let place), .dataUp(_, let place), .linkEnd(_, let place, _),
            .stop(let place, _), .tell(let place, _, _), .closed(let place, _, _, _):
            place
        case .dial(let from, _, _), .refused(let from, _, _): from
        // The reading process can only be found through the link.
        case .arrival, .read, .flush, .watch, .written, .resume, .start, .repair, .calmDisk, .fault, .clients, .rush, .operators:
            nil
        }
    }
}

/// A message as it was handed to the network.
package struct SentMessage: Sendable {
    package var at: Int64
    package var from: Int
    package var to: Int
    package var message: ClusterMessage
}
