import Support

/// Decides when a link with `congestion_control: auto` uses CUBIC in place of BBR. Sans-IO.
///
/// BBR's window holds two of the shortest round trips. Where a round trip takes longer, as beside a neighbour's download or on a
/// mobile line, that window lowers the rate, which lowers the window again. CUBIC has no such bound, but it keeps a longer queue, and
/// takes every loss for congestion. So it is used only if the delay is *foreign*: the session has let its own queue run empty, and a
/// round trip still took that long.
struct AlgorithmChoice {
    /// Each raw value is the kernel's name.
    enum Algorithm: String {
        case bbr
        case cubic
    }

    /// What the link has to do after a round.
    struct Actions: Equatable {
        /// Have the session measure the foreign delay, and pass it to `measured`.
        var measuresDelay: Bool = false
        var restartsSlowStart: Bool = false
        /// Tell the session that the link has just changed to CUBIC, or that the queue has overflowed since.
        var reportsContention: Bool = false
    }

    /// BBR then gets another try, unless a later measurement has found a foreign delay too.
    private static let cubicTime: Duration = .seconds(30)
    /// A busy machine alone makes a round trip this much longer.
    private static let jitter: Duration = .milliseconds(10)
    /// BBR's own probing makes a round or two long.
    private static let longRoundsBeforeMeasuring: Int = 3
    private static let longestMeasuringInterval: Duration = .seconds(5)
    /// Slow start doubles the window before anything stops it, so it begins only well below the others' part of the queue.
    private static let lowShare: Double = 0.6

    /// Nil while the link uses BBR.
    private var cubicUntil: Instant?
    /// Smoothed, in bytes per second.
    private var rate: Double = 0
    private var loss = RandomLoss()
    /// The last rounds, without a gap, that were too long for BBR's window.
    private var longRounds: Int = 0
    private var foreignDelay: Duration = .zero
    private var isMeasurementNew: Bool = false
    /// A measurement costs a round trip of data, but a neighbour's transfer that has just begun changes the delay within seconds.
    private var measuringInterval = Backoff(from: .seconds(1), to: Self.longestMeasuringInterval)
    private var nextMeasurement: Instant = .distantPast

    var algorithm: Algorithm { self.cubicUntil == nil ? .bbr : .cubic }

    /// Takes effect with the next round. The session also measures unasked.
    mutating func measured(foreignDelay: Duration) {
        self.foreignDelay = foreignDelay
        self.isMeasurementNew = true
    }

    /// Call after each write, because an idle link has no rounds.
    mutating func endCubicIfDue(now: Instant) { if let cubicUntil, now >= cubicUntil { self.cubicUntil = nil } }

    /// - Parameters:
    ///   - isDataWaiting: otherwise the link carries all that it is given, such as a video call, and is not paused.
    ///   - siblingRate: what this daemon's other links send by the same line, in bytes per second.
    mutating func endRound(_ round: ConnectionEstimator.Round, isDataWaiting: Bool, siblingRate: Double, now: Instant) -> Actions
    {
        self.rate += (round.rate - self.rate) / 2
        let isLossy: Bool = self.loss.isPresent(after: round, now: now)
        let delay: Duration = round.path.roundTrip - round.path.shortestRoundTrip
        let delayThatBBRBears: Duration = round.path.shortestRoundTrip + Self.jitter
        self.longRounds = delay > delayThatBBRBears ? self.longRounds + 1 : 0
        // CUBIC's queue slows the other direction and the other links down, so they must carry far less.
        let otherRate: Double = max(round.receiveRate, siblingRate)
        let mayTakeCubic: Bool = !isLossy && self.rate > 2 * otherRate

        let before: Algorithm = self.algorithm
        var actions = Actions()
        if self.isMeasurementNew {
            self.isMeasurementNew = false
            if self.foreignDelay > delayThatBBRBears, mayTakeCubic || self.algorithm == .cubic {
                if self.algorithm == .bbr { self.measuringInterval.reset() }
                self.cubicUntil = now + Self.cubicTime
            }
            self.nextMeasurement = now + self.measuringInterval.next()
        } else if self.longRounds >= Self.longRoundsBeforeMeasuring, isDataWaiting, mayTakeCubic, now >= self.nextMeasurement {
            if now > self.nextMeasurement + Self.longestMeasuringInterval { self.measuringInterval.reset() }
            self.nextMeasurement = now + Self.longestMeasuringInterval
            actions.measuresDelay = true
        }
        if isLossy || self.rate < otherRate { self.cubicUntil = nil }

        // A queue serves each sender by its part of it, and CUBIC alone needs a minute to catch up with one that filled it first.
        let hasLowShare: Bool = delay - self.foreignDelay < self.foreignDelay * Self.lowShare
        actions.restartsSlowStart = self.algorithm == .cubic && hasLowShare && !round.hasLoss
        actions.reportsContention = self.algorithm == .cubic && (before == .bbr || round.hasLoss)
        return actions
    }
}
