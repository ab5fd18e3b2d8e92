import Addresses
import Support

/// The two ends of a direct link, as this worker sees them.
struct AddressPair: Hashable {
    let local: IPAddress
    let remote: IPAddress
}

/// Chooses the path of the packets that this worker sends to one other. The other direction has its own choice. Sans-IO.
///
/// Round trips give the first guess. Only traffic shows what a path can carry, so a *trial* moves the traffic for a few samples,
/// and compares what arrives. Time counts only while there is traffic, which bounds the share of it that trials take.
struct PathChooser {
    enum Path: Hashable {
        case servers
        case link(AddressPair)
    }

    /// What the path in use has done between two probes.
    struct Sample {
        var duration: Duration
        /// What has arrived, in bytes per second.
        var rate: Double
        var roundTrip: Duration
        /// Packets have waited for the link.
        var isBacklogged: Bool = false
        /// Far more has come the other way, so a long round trip says nothing about this direction.
        var isMostlyReceiving: Bool = false

        /// Returns whether the difference is more than a busy CPU would explain.
        fileprivate func isFarQuicker(than other: Duration) -> Bool { Margin.busyCPU.above(self.roundTrip) < other }
    }

    /// How much longer than another a round trip has to be for the difference to count.
    private struct Margin {
        static let noise = Margin(factor: 1.5, extra: .milliseconds(2))
        static let busyCPU = Margin(factor: 10, extra: .milliseconds(100))
        /// The servers count for more, because they cost a controller's bandwidth.
        static let relaying = Margin(factor: 2, extra: .milliseconds(10))

        let factor: Double
        let extra: Duration

        func above(_ roundTrip: Duration) -> Duration { roundTrip * self.factor + self.extra }
    }

    /// Rates, as multiples of a trial's baseline.
    private enum Gain {
        /// A trial wins with these. A path with a clearly shorter round trip may even be a little slower.
        static let favoured = 0.9
        static let link = 1.3
        static let servers = 1.5
        /// A trial that is held back below this ends early.
        static let hopeless = 0.5
        /// A path that was this fast is tried again after `shortestWait`.
        static let earlyRetry = 2.0
        /// A path that was this fast is tried again at once.
        static let immediateRetry = 10.0
    }

    enum Reason: Equatable {
        case first
        case preferred
        case shorterRoundTrip
        /// With the rates of this path and of the one that it has replaced.
        case faster(Double, than: Double)
    }

    private struct Record {
        /// The round trip while the path has no queue.
        var roundTrip: Duration?
        /// When it lost against another path; nil if it has not.
        var rate: Double?
        var due: Duration = .zero
        var backoff = Backoff(from: PathChooser.firstWait, to: PathChooser.longestWait, factor: 4)
        /// Whether the path was stalled when its link last ended.
        var hasEndedStalled: Bool = false
    }

    private struct Trial {
        let path: Path
        let baseline: Double
        /// The latest on the chosen path.
        let roundTrip: Duration
        let isFavoured: Bool
        var samples: [Sample] = []
        var idleSamples: Int = 0
    }

    private static let firstWait: Duration = .seconds(60)
    private static let longestWait: Duration = .seconds(1_800)
    /// Between trials that a sudden loss of speed has brought forward, unless the path has all but stopped.
    private static let shortestWait: Duration = .seconds(10)
    private static let longestSample: Duration = .seconds(5)
    private static let baselineSamples: Int = 3
    /// The first two give the connections inside time to speed up.
    private static let trialSamples: Int = 4
    /// A trial waits this many samples for the connections inside, whose retransmission timers have backed off on a stalled path.
    private static let idleSampleLimit: Int = 8
    /// A path whose round trip is this long has stalled.
    private static let stall: Duration = .milliseconds(1_500)
    /// A trial is judged by this many of its last samples.
    private static let settledSamples = 2
    /// The round trip of an unused path may grow by this factor with each measurement, because its route may have changed.
    private static let roundTripGrowth = 1.25
    /// A path is passed over for a trial if it promises less than this share of what another does.
    private static let leastPromise = 0.5
    private static let recordLimit: Int = 32

    /// The path that the packets take outside a trial.
    private(set) var chosen: Path = .servers
    private(set) var reason: Reason = .first
    /// The paths to choose from, in the order of their arrival.
    private(set) var options: [Path] = [.servers]
    private var records: [Path: Record] = [:]
    private var trial: Trial?
    private var recent: [Sample] = []
    private var clock: Duration = .zero
    private var lastTrial: Duration = .zero

    /// Where the packets go now.
    var current: Path { self.trial?.path ?? self.chosen }
    var isInTrial: Bool { self.trial != nil }

    func roundTrip(of path: Path) -> Duration? { self.records[path]?.roundTrip }

    /// Whether it has lost against another path, and not won since.
    func hasLost(_ path: Path) -> Bool { self.records[path]?.rate != nil }

    /// - Parameter preferred: those of `links` that the operator prefers. While there is one, no other path is used.
    mutating func setLinks(_ links: [AddressPair], preferred: [AddressPair] = []) {
        self.options = preferred.isEmpty ? links.map(Path.link) + [.servers] : preferred.map(Path.link)
        if self.records.count > Self.recordLimit { self.records = self.records.filter { self.options.contains($0.key) } }
        if !self.options.contains(self.current) { self.endTrial() }
        if !self.options.contains(self.chosen) {
            // A link can be so slow that it times out before its trial has ended. It must not come back as a new one.
            if let trial { self.setAside(self.chosen, rate: trial.baseline) } else { self.noteEndOfChosen() }
            self.endTrial()
            // Not a link that has lost against the servers.
            let usable: [Path] = self.options.filter { $0 == .servers || (self.records[$0]?.due ?? .zero) <= self.clock }
            self.choose(self.best(of: usable) ?? self.options[0], .first)
        }
        self.takeFirstGuess()
        if !preferred.isEmpty { self.reason = .preferred } else if self.reason == .preferred { self.reason = .first }
    }

    /// Notes the round trip of a path that may not be in use.
    mutating func observe(roundTrip: Duration, of path: Path) {
        let known: Duration = self.records[path]?.roundTrip ?? roundTrip
        self.records[path, default: Record()].roundTrip = min(
            roundTrip, path == self.current ? known : known * Self.roundTripGrowth)
        self.takeFirstGuess()
    }

    /// Notes what the current path has done.
    mutating func observe(_ sample: Sample) {
        self.clock += min(sample.duration, Self.longestSample)
        let known: Duration = self.records[self.current]?.roundTrip ?? sample.roundTrip
        self.records[self.current, default: Record()].roundTrip = min(known, sample.roundTrip)
        guard self.trial == nil else {
            self.continueTrial(with: sample)
            return
        }
        if self.recent.count == Self.baselineSamples, (self.recent + [sample]).allSatisfy({ $0.roundTrip < Self.stall }) {
            self.records[self.current]?.hasEndedStalled = false
        }
        // Samples from before a stall would flatter the path.
        self.recent = self.recent.suffix(Self.baselineSamples - 1).filter { !$0.isFarQuicker(than: sample.roundTrip) } + [sample]
        self.beginTrialIfDue()
    }

    /// The path of a trial has not answered in time.
    mutating func failTrial() {
        guard let trial else { return }
        self.setAside(trial.path, rate: trial.samples.last?.rate ?? 0)
        // The next path gets the same baseline, because a stalled path takes many seconds to give a new one.
        self.trial = nil
        self.lastTrial = self.clock
        self.beginTrialIfDue()
        if self.trial == nil { self.recent = [] }
    }

    /// A cut stalls a link once. One that has stalled again by its next end may never last until a trial begins.
    private mutating func noteEndOfChosen() {
        guard let last = self.recent.last else { return }
        let isStalled: Bool = last.roundTrip >= Self.stall
        let wasStalled: Bool = self.records[self.chosen, default: Record()].hasEndedStalled
        self.records[self.chosen, default: Record()].hasEndedStalled = isStalled
        if isStalled, wasStalled { self.setAside(self.chosen, rate: last.rate) }
    }

    // MARK: Round trips

    /// Lower is better.
    private func score(_ path: Path) -> Duration? {
        self.records[path]?.roundTrip.map { path == .servers ? Margin.relaying.above($0) : $0 }
    }

    /// Whether it is the better of two paths that can both carry the traffic.
    private func favours(_ path: Path, over other: Path) -> Bool {
        guard let own = self.score(path), let others = self.score(other) else { return other == .servers }
        return other == .servers ? own < others : Margin.noise.above(own) < others
    }

    private func best(of paths: [Path]) -> Path? {
        guard var best = paths.first else { return nil }
        for path in paths.dropFirst() where self.favours(path, over: best) { best = path }
        return best
    }

    /// A link that has not lost before needs no trial.
    private mutating func takeFirstGuess() {
        let fresh: [Path] = self.options.filter {
            $0 != .servers && !self.hasLost($0) && self.favours($0, over: self.chosen)
        }
        guard self.trial == nil, let path = self.best(of: fresh) else { return }
        self.choose(path, self.chosen == .servers ? .first : .shorterRoundTrip)
    }

    // MARK: Trials

    private func holdsBack(_ sample: Sample, on path: Path) -> Bool {
        let empty: Duration = self.records[path]?.roundTrip ?? sample.roundTrip
        let hasQueue: Bool = !sample.isMostlyReceiving && sample.roundTrip > Margin.noise.above(empty)
        return sample.isBacklogged || hasQueue
    }

    private mutating func beginTrialIfDue() {
        guard self.recent.count == Self.baselineSamples, let roundTrip = self.recent.last?.roundTrip else { return }
        let baseline: Double = Self.rate(of: self.recent)
        let candidates: [Path] = self.options.filter { $0 != self.chosen && self.isWorthTrying($0, against: baseline) }
        // A short round trip does not put a path that was slow ahead of one that was fast, or is untried.
        func promise(_ path: Path) -> Double { self.records[path]?.rate ?? .infinity }
        let most: Double = candidates.map(promise).max() ?? 0
        guard let path = self.best(of: candidates.filter { promise($0) >= most * Self.leastPromise }) else { return }
        self.trial = Trial(
            path: path, baseline: baseline, roundTrip: roundTrip, isFavoured: self.favours(path, over: self.chosen))
    }

    private func isWorthTrying(_ path: Path, against baseline: Double) -> Bool {
        guard let record = self.records[path], let score = self.score(path) else { return false }
        let isHeldBack: Bool = self.recent.allSatisfy { self.holdsBack($0, on: self.chosen) }
        let hasWaited: Bool = self.clock >= self.lastTrial + Self.shortestWait
        let gain: Double = hasWaited ? Gain.earlyRetry : Gain.immediateRetry
        if isHeldBack, let rate = record.rate, rate > gain * baseline { return true }
        guard self.clock >= record.due else { return false }
        if self.favours(path, over: self.chosen) { return true }
        // A fast link is full too. Unless packets wait longer than the other path takes, there is no hurry.
        return isHeldBack && (self.recent.allSatisfy { $0.roundTrip > score } || self.clock >= self.lastTrial + Self.firstWait)
    }

    /// Whether the sender has paused: the rate is low but the round trip is far shorter, so the path is not to blame.
    private static func isIdle(_ sample: Sample, in trial: Trial) -> Bool {
        !sample.isBacklogged && sample.rate <= trial.baseline * Gain.servers && sample.isFarQuicker(than: trial.roundTrip)
    }

    private mutating func continueTrial(with sample: Sample) {
        if let trial, Self.isIdle(sample, in: trial) {
            self.trial?.idleSamples += 1
            if trial.idleSamples < Self.idleSampleLimit { return }
            // The connections inside may wait for much longer, and would only stall again on the chosen path.
            if trial.roundTrip >= Self.stall {
                self.win(trial, .faster(0, than: trial.baseline))
                return
            }
        }
        self.trial?.samples.append(sample)
        guard let trial else { return }
        let settled: [Sample] = Array(trial.samples.suffix(Self.settledSamples))
        let rate: Double = Self.rate(of: settled)
        let isHeldBack: Bool = settled.contains { self.holdsBack($0, on: trial.path) }
        if settled.count == Self.settledSamples, isHeldBack, sample.rate < trial.baseline * Gain.hopeless {
            self.failTrial()
            return
        }
        guard trial.samples.count == Self.trialSamples else { return }
        let isFaster: Bool = rate >= trial.baseline * (trial.path == .servers ? Gain.servers : Gain.link)
        let isFastEnough: Bool = !isHeldBack || rate >= trial.baseline * Gain.favoured
        let wins: Bool = isFaster || (trial.isFavoured && isFastEnough)
        if wins {
            self.win(trial, isFaster ? .faster(rate, than: trial.baseline) : .shorterRoundTrip)
            return
        }
        self.endTrial()
        self.setAside(trial.path, rate: rate)
    }

    private mutating func win(_ trial: Trial, _ reason: Reason) {
        self.endTrial()
        self.records[trial.path]?.rate = nil
        self.setAside(self.chosen, rate: trial.baseline)
        self.choose(trial.path, reason)
    }

    private mutating func endTrial() {
        if self.trial.take() != nil {
            self.lastTrial = self.clock
            self.recent = []
        }
    }

    /// Each time for longer, so that the choice settles.
    private mutating func setAside(_ path: Path, rate: Double) {
        var record: Record = self.records[path] ?? Record()
        record.rate = rate
        record.due = self.clock + record.backoff.next()
        self.records[path] = record
    }

    private mutating func choose(_ path: Path, _ reason: Reason) {
        self.chosen = path
        self.reason = reason
        self.recent = []
    }

    private static func rate(of samples: [Sample]) -> Double {
        let total: Duration = samples.reduce(.zero) { $0 + $1.duration }
        return samples.reduce(0) { $0 + $1.rate * ($1.duration / total) }
    }
}
