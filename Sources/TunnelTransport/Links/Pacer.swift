import Support

/// Decides when a link's sending rate is limited (SO_MAX_PACING_RATE), so that bulk does not fill the queue of a router, where the
/// bytes of all other streams would wait behind it.
///
/// The kernel's congestion control stays in force; a limit only ever sends less. Whoever gives way to delay is starved by senders
/// that do not, so the limit is lifted as soon as it costs throughput, and tried again after pauses that grow.
struct Pacer {
    private enum State {
        /// No limit, and none before this moment. Can transition to: suspecting.
        case free(until: Instant)
        /// No limit; a queue stood in the last round. Can transition to: free, pacing.
        case suspecting
        /// Can transition to: free.
        case pacing(PacingControl)
    }

    private var state = State.free(until: .distantPast)
    private var pause = Self.pauses.lowerBound
    /// The measurement that is under way: when it began, what had arrived by then, and how long it lasts at least.
    private var round: (began: Instant, delivered: Int, length: Duration)?
    private var lastFull: Instant?

    private static let pauses = Duration.milliseconds(250)...Duration.seconds(64)
    /// A limit that has held for so many rounds was right, whatever ends it.
    private static let provenRounds = 256
    /// A round is a round trip, but long enough to tell a rate from: so long, and so many segments.
    private static let shortestRound = Duration.milliseconds(20)
    private static let fewestSegments = 24
    /// A link that was not full for so long carries no bulk any more, or is stuck.
    private static let idleTime = Duration.milliseconds(250)

    /// In bytes a second, below 2^31; nil: as fast as the kernel likes.
    var limit: Int? {
        if case .pacing(let control) = self.state { Int(control.limit) } else { nil }
    }

    /// Something was written; `isFull` says that the link takes no more. `sample` is asked only of a link that is full, when a round
    /// may be over.
    mutating func wrote(isFull: Bool, now: Instant, sample: () -> PathSample?) {
        if let lastFull = self.lastFull, now - lastFull > Self.idleTime { self.forget(now: now) }
        guard isFull else { return }
        self.lastFull = now
        if let round = self.round, now - round.began < round.length { return }
        guard let path = sample() else { return self.forget(now: now) }
        if let round = self.round {
            let delivered = path.delivered - round.delivered
            guard delivered >= Self.fewestSegments * path.segment else { return }
            self.endRound(path, rate: Double(delivered) / (now - round.began).inSeconds, now: now)
        }
        self.round = (now, path.delivered, max(Self.shortestRound, path.roundTrip))
    }

    private mutating func endRound(_ path: PathSample, rate: Double, now: Instant) {
        switch self.state {
        case .free(let until):
            // The rate of the round in which the queue began is not yet the bottleneck's.
            if now >= until, PacingControl(path, rate: rate) != nil { self.state = .suspecting }
        case .suspecting:
            self.state = PacingControl(path, rate: rate).map(State.pacing) ?? .free(until: now)
        case .pacing(var control):
            control.update(path, rate: rate)
            if control.rounds == Self.provenRounds { self.pause = Self.pauses.lowerBound }
            if control.ownsTheQueue {
                self.state = .pacing(control)
            } else {
                self.state = .free(until: now + self.pause)
                self.pause = min(self.pause * 4, Self.pauses.upperBound)
            }
        }
    }

    /// What was measured says nothing of the next transfer. A pause goes on.
    private mutating func forget(now: Instant) {
        (self.round, self.lastFull) = (nil, nil)
        switch self.state {
        case .free: break
        case .suspecting, .pacing: self.state = .free(until: now)
        }
    }
}
