import Support

/// Decides when a link with `congestion_control: auto` uses CUBIC in place of BBR. Sans-IO.
///
/// BBR's window holds two of the shortest round trips. Where a round trip takes longer, as on a mobile line or beside an upload on
/// DSL, that window lowers the rate, which lowers the window again. CUBIC has no such bound, but it takes every loss for congestion.
struct AlgorithmChoice {
    /// Each raw value is the kernel's name.
    enum Algorithm: String {
        case bbr
        case cubic
    }

    /// The pacer begins after two rounds, and so has the first try at a queue of the link's own making.
    private static let patience: Int = 4
    /// A loss and a short round trip count for this long. BBR keeps its own shortest round trip for as long.
    private static let memory: Duration = .seconds(10)
    /// A busy machine alone makes a round trip this much longer.
    private static let jitter: Duration = .milliseconds(10)

    private(set) var algorithm: Algorithm = .bbr
    /// The last rounds, without a gap, that were too long for BBR.
    private var longRounds: Int = 0
    private var lossyUntil: Instant = .distantPast
    /// TCP's own minimum lasts five minutes, in which a longer route would look like a queue.
    private var recentShortest: (roundTrip: Duration, until: Instant) = (.zero, .distantPast)

    mutating func endRound(_ round: ConnectionEstimator.Round, isPaced: Bool, now: Instant) {
        let roundTrip: Duration = round.path.roundTrip
        func isLong(beside shortest: Duration) -> Bool { roundTrip > shortest * 2 + Self.jitter }
        if roundTrip <= self.recentShortest.roundTrip || now >= self.recentShortest.until {
            self.recentShortest = (roundTrip, now + Self.memory)
        }
        // What a long queue drops is congestion, and CUBIC is right to slow down.
        if round.hasLoss, !isLong(beside: self.recentShortest.roundTrip) { self.lossyUntil = now + Self.memory }
        self.longRounds = isLong(beside: round.path.shortestRoundTrip) && !isPaced ? self.longRounds + 1 : 0
        // With CUBIC at both ends, each would take the other's queue for the path's, and add its own. So the busier end gets it.
        if now < self.lossyUntil || round.rate < round.receiveRate / 2 {
            self.algorithm = .bbr
        } else if self.longRounds >= Self.patience, round.rate > round.receiveRate {
            self.algorithm = .cubic
        }
    }
}
