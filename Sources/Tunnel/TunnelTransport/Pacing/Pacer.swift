import Support

/// Decides when to limit a link's sending rate (SO_MAX_PACING_RATE), so that bulk traffic does not fill a router's queue and
/// delay all other streams.
///
/// The kernel's congestion control still applies; the limit only lowers the rate. A delay-based sender is starved by loss-based
/// ones, so the limit is lifted as soon as it costs throughput, and retried with exponential backoff.
///
/// BBR needs it too. It leaves its startup phase only after three round trips without a pause in the data, and at the rate of that
/// phase a session reaches its own limits in every one. Unpaced, the link would overflow the queue for as long as it is busy.
struct Pacer {
    private enum State {
        /// No limit, and none before this time. Can transition to: suspecting.
        case free(until: Instant)
        /// No limit, but the last round had a standing queue. Can transition to: free, pacing.
        case suspecting
        /// Can transition to: free.
        case pacing(PacingControl)
    }

    private var state = State.free(until: .distantPast)
    /// A shaper lets a burst pass at any speed, so one round says little. The unit is bytes per second.
    private var smoothedRate: Double = 0
    /// The highest smoothed rate, and when the link last delivered half of it.
    private var best: (rate: Double, nearedAt: Instant) = (0, .distantPast)
    private var backoff = Backoff(from: .milliseconds(250), to: .seconds(64), factor: 4)

    /// A limit that lasts this many rounds has worked, so the backoff is reset.
    private static let provenRounds = 256
    /// A rate below half of the best must last this long before it is taken for the line's.
    private static let dipTime: Duration = .seconds(30)

    /// In bytes per second, below 2^31; nil means no limit.
    var limit: Int? {
        if case .pacing(let control) = self.state { Int(control.limit) } else { nil }
    }

    /// - Parameter receiveRate: of the other direction. Both rates are in bytes per second.
    mutating func endRound(_ path: TCPSample, rate: Double, receiveRate: Double, now: Instant) {
        let isDip: Bool = self.isDip(rate, now: now)
        // Two ends with similar rates have similar targets, so each would take the other's queue for its own. Only the slower paces.
        let isSlightlyAhead: Bool = receiveRate < rate && rate < 2 * receiveRate
        if isSlightlyAhead { return self.endTransfer(now: now) }
        switch self.state {
        case .free where isDip, .suspecting where isDip: break
        case .free(let until):
            // Wait one more round: the rate of the round in which the queue formed is not yet the bottleneck's.
            if now >= until, PacingControl(path, rate: rate) != nil { self.state = .suspecting }
        case .suspecting:
            self.state = PacingControl(path, rate: rate).map(State.pacing) ?? .free(until: now)
        case .pacing(var control):
            control.update(path, rate: rate)
            if control.rounds == Self.provenRounds { self.backoff.reset() }
            if control.ownsTheQueue {
                self.state = .pacing(control)
            } else {
                self.state = .free(until: now + self.backoff.next())
            }
        }
    }

    /// A limit that began in a dip could outlast it. The target delay of a slow link is so long that an upload's queue, or a longer
    /// path, passes for the link's own, and the rate then stays where it is.
    private mutating func isDip(_ rate: Double, now: Instant) -> Bool {
        self.smoothedRate += (rate - self.smoothedRate) / 16
        let isNearBest: Bool = rate >= self.best.rate / 2
        guard isNearBest || now - self.best.nearedAt >= Self.dipTime else { return true }
        self.best = (isNearBest ? max(self.smoothedRate, self.best.rate) : rate, now)
        return false
    }

    /// The limit does not apply to the next transfer. A backoff continues.
    mutating func endTransfer(now: Instant) {
        switch self.state {
        case .free: break
        case .suspecting, .pacing: self.state = .free(until: now)
        }
    }
}
