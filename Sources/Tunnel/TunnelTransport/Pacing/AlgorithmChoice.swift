import Support

/// Decides when a link with `congestion_control: auto` uses CUBIC in place of BBR. Sans-IO.
///
/// BBR's window holds two of the shortest round trips. Where a round trip takes longer, as on a mobile line or beside an upload on
/// DSL, that window lowers the rate, which lowers the window again. CUBIC has no such bound, but it keeps a longer queue, and takes
/// every loss for congestion. So it is used only on evidence that a long round trip is not the link's own queue.
struct AlgorithmChoice {
    /// Each raw value is the kernel's name.
    enum Algorithm: String {
        case bbr
        case cubic
    }

    /// A run of long round trips. If they were the link's own queue, they would follow its rate, and a smaller window would cost no
    /// throughput.
    private struct LongRounds {
        /// BBR itself shrinks its window for a round or two, to repair a loss or to measure the path.
        private static let minStarvedRounds: Int = 3
        /// On a busy machine, four rounds of a link's own queue can by chance look as if they ignored the rate.
        private static let comparedRounds: Int = 5

        /// The largest congestion window of the run, in bytes, and the smoothed rate that it last gave.
        private var largest: (window: Int, rate: Double) = (0, 0)
        /// The last rounds, without a gap, in which both were clearly lower.
        private var starvedRounds: Int = 0
        private var latest: [(rate: Double, roundTrip: Duration, pacing: Pacer.Effect)] = []

        var areNotOwnQueue: Bool { self.starvedRounds >= Self.minStarvedRounds || self.ignoreTheRate }

        /// The rate has changed by a quarter, and the round trip has stayed the same.
        private var ignoreTheRate: Bool {
            let rates: [Double] = self.latest.map(\.rate)
            let times: [Duration] = self.latest.map(\.roundTrip)
            guard rates.count == Self.comparedRounds, let lowest = rates.min(), let highest = rates.max(),
                let shortest = times.min()
            else { return false }
            // The rates of single rounds are noisy, so the change must have a direction or a cause.
            let isTrend: Bool = rates == rates.sorted() || rates == rates.sorted(by: >)
            let wasCut: Bool = self.latest.contains { $0.pacing == .draining }
            return (isTrend || wasCut) && highest >= lowest * 1.25 && times.allSatisfy { $0 <= shortest * 1.05 }
        }

        mutating func add(_ round: ConnectionEstimator.Round, smoothedRate: Double, pacing: Pacer.Effect) {
            self.latest = self.latest.suffix(Self.comparedRounds - 1) + [(round.rate, round.path.roundTrip, pacing)]
            guard pacing == .unlimited else { return }
            self.largest.window = max(self.largest.window, round.path.congestionWindow)
            let share: Double = Double(round.path.congestionWindow) / Double(self.largest.window)
            if share >= 0.95 { self.largest.rate = smoothedRate }
            let isStarved: Bool = share <= 0.85 && max(round.rate, smoothedRate) <= self.largest.rate * 0.85
            self.starvedRounds = isStarved ? self.starvedRounds + 1 : 0
        }
    }

    /// BBR then gets another try.
    private static let cubicTime: Duration = .seconds(30)
    /// A loss and a short round trip count for this long.
    private static let memory: Duration = .seconds(10)
    /// A busy machine alone makes a round trip this much longer.
    private static let jitter: Duration = .milliseconds(10)

    /// Nil while the link uses BBR.
    private var cubicUntil: Instant?
    private var longRounds = LongRounds()
    /// Smoothed, in bytes per second.
    private var rate: Double = 0
    private var lossyUntil: Instant = .distantPast
    private var lastLoss: Instant = .distantPast
    /// Of this period and the one before. TCP's own minimum lasts five minutes, in which a longer route would look like a queue.
    private var shortest: (current: Duration, previous: Duration, until: Instant) = (.seconds(60), .seconds(60), .distantPast)

    var algorithm: Algorithm { self.cubicUntil == nil ? .bbr : .cubic }

    mutating func endRound(_ round: ConnectionEstimator.Round, pacing: Pacer.Effect, now: Instant) {
        self.rate += (round.rate - self.rate) / 2
        self.noteLoss(in: round, now: now)
        let isLossy: Bool = now < self.lossyUntil
        if let cubicUntil {
            if now >= cubicUntil || isLossy || self.rate < round.receiveRate { self.cubicUntil = nil }
        } else if round.path.roundTrip <= round.path.shortestRoundTrip * 2 + Self.jitter {
            self.longRounds = LongRounds()
        } else {
            self.longRounds.add(round, smoothedRate: self.rate, pacing: pacing)
            // CUBIC's queue slows the other direction down, so that must be the lesser one by far.
            guard self.longRounds.areNotOwnQueue, !isLossy, self.rate > 2 * round.receiveRate else { return }
            self.cubicUntil = now + Self.cubicTime
            self.longRounds = LongRounds()
        }
    }

    private mutating func noteLoss(in round: ConnectionEstimator.Round, now: Instant) {
        let roundTrip: Duration = round.path.roundTrip
        if now >= self.shortest.until { self.shortest = (roundTrip, self.shortest.current, now + Self.memory) }
        self.shortest.current = min(self.shortest.current, roundTrip)
        // What a long queue drops is congestion, and CUBIC is right to slow down.
        let hasQueue: Bool = roundTrip > min(self.shortest.current, self.shortest.previous) * 1.5 + Self.jitter
        guard round.hasLoss, !hasQueue else { return }
        // A sudden delay also makes TCP retransmit once.
        if now < self.lastLoss + Self.memory { self.lossyUntil = now + Self.memory }
        self.lastLoss = now
    }
}
