import Support

/// Decides when a link with `congestion_control: auto` uses CUBIC in place of BBR. Sans-IO.
///
/// BBR's window holds two of the shortest round trips. Where a round trip takes longer, as on a mobile line or beside an upload on
/// DSL, that window lowers the rate, which lowers the window again. CUBIC has no such bound, but it keeps a longer queue, and takes
/// every loss for congestion. So it is used only after that decline has been seen.
struct AlgorithmChoice {
    /// Each raw value is the kernel's name.
    enum Algorithm: String {
        case bbr
        case cubic
    }

    /// A run of long round trips. If they were the link's own queue, a smaller window would shorten that and cost no throughput.
    private struct Decline {
        /// The largest congestion window of the run, in bytes, and the rate that it last gave.
        var window: Int = 0
        var rate: Double = 0
        /// The last rounds, without a gap, in which both were clearly lower.
        var starvedRounds: Int = 0

        mutating func add(window: Int, rate: Double) {
            self.window = max(self.window, window)
            let share: Double = Double(window) / Double(self.window)
            if share >= 0.95 { self.rate = rate }
            self.starvedRounds = share <= 0.85 && rate <= self.rate * 0.85 ? self.starvedRounds + 1 : 0
        }
    }

    /// BBR itself shrinks its window for a round or two, to repair a loss or to measure the path.
    private static let patience: Int = 3
    /// BBR then gets another try.
    private static let cubicTime: Duration = .seconds(30)
    /// A loss and a short round trip count for this long. BBR keeps its own shortest round trip for as long.
    private static let memory: Duration = .seconds(10)
    /// A busy machine alone makes a round trip this much longer.
    private static let jitter: Duration = .milliseconds(10)

    /// Nil while the link uses BBR.
    private var cubicUntil: Instant?
    private var decline = Decline()
    /// Smoothed, in bytes per second.
    private var rate: Double = 0
    private var lossyUntil: Instant = .distantPast
    /// TCP's own minimum lasts five minutes, in which a longer route would look like a queue.
    private var recentShortest: (roundTrip: Duration, until: Instant) = (.zero, .distantPast)

    var algorithm: Algorithm { self.cubicUntil == nil ? .bbr : .cubic }

    mutating func endRound(_ round: ConnectionEstimator.Round, isPaced: Bool, now: Instant) {
        self.rate += (round.rate - self.rate) / 2
        self.noteLoss(in: round, now: now)
        let isLossy: Bool = now < self.lossyUntil
        if let cubicUntil {
            if now >= cubicUntil || isLossy || self.rate < round.receiveRate { self.cubicUntil = nil }
        } else if !Self.isLong(round.path.roundTrip, beside: round.path.shortestRoundTrip) {
            self.decline = Decline()
        } else if !isPaced {
            self.decline.add(window: round.path.congestionWindow, rate: self.rate)
            // CUBIC's queue slows the other direction down, so that must be the lesser one by far.
            guard self.decline.starvedRounds >= Self.patience, !isLossy, self.rate > 2 * round.receiveRate else { return }
            self.cubicUntil = now + Self.cubicTime
            self.decline = Decline()
        }
    }

    private mutating func noteLoss(in round: ConnectionEstimator.Round, now: Instant) {
        let roundTrip: Duration = round.path.roundTrip
        if roundTrip <= self.recentShortest.roundTrip || now >= self.recentShortest.until {
            self.recentShortest = (roundTrip, now + Self.memory)
        }
        // What a long queue drops is congestion, and CUBIC is right to slow down.
        if round.hasLoss, !Self.isLong(roundTrip, beside: self.recentShortest.roundTrip) { self.lossyUntil = now + Self.memory }
    }

    private static func isLong(_ roundTrip: Duration, beside shortest: Duration) -> Bool {
        roundTrip > shortest * 2 + Self.jitter
    }
}
