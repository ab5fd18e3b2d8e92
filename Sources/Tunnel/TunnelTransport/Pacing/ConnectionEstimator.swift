import Support

/// All that a link measures about its TCP connection. Sans-IO.
///
/// There are two rates, because a proxy or a router's queue can take bytes faster than the path delivers them.
struct ConnectionEstimator {
    /// One round trip of a full link.
    struct Round {
        var path: TCPSample
        /// What TCP has delivered, in bytes per second.
        var rate: Double
        /// The same for the other direction.
        var receiveRate: Double
        var hasLoss: Bool
    }

    // MARK: How fast the socket takes bytes

    private static let window: Duration = .milliseconds(250)
    /// When a measurement expires. Long, because a slow link does not get faster by being idle; a mere stall is detected sooner.
    private static let memory: Duration = .seconds(600)

    /// Bytes per second, measured while the socket was full; nil if it never was.
    private(set) var drainRate: Double?
    private var ratedAt: Instant?
    /// When the socket became unwritable; nil while it is writable.
    private var fullSince: Instant?
    /// Bytes written since it was last full.
    private var refill: Int = 0
    /// How long it was full since the last measurement, and the sum of its refills.
    private var fullTime: Duration = .zero
    private var fullBytes: Int = 0
    private var measuredAt: Instant?

    /// Call when the socket becomes writable.
    mutating func drained(now: Instant) {
        if let fullSince = self.fullSince.take() { self.fullTime += now - fullSince }
    }

    /// - Parameter capacity: the unsent bytes that the socket holds when it is full.
    mutating func wrote(_ count: Int, isFull: Bool, capacity: Int, now: Instant) {
        self.drained(now: now)
        self.refill += count
        if isFull {
            self.fullSince = now
            // The rest passed without blocking, and is unrelated to the time that it was full.
            self.fullBytes += min(self.refill, capacity)
            self.refill = 0
        }
        let elapsed: Duration = now - (self.measuredAt ?? now)
        if self.measuredAt == nil { self.measuredAt = now }
        guard elapsed >= Self.window else { return }
        self.endWindow(elapsed, now: now)
        self.fullBytes = 0
        self.fullTime = .zero
        self.measuredAt = now
    }

    private mutating func endWindow(_ elapsed: Duration, now: Instant) {
        if self.fullTime >= Self.window / 10 {
            self.drainRate = Double(self.fullBytes) / self.fullTime.inSeconds
            self.ratedAt = now
            return
        }
        // A link that was rarely full may be faster than the offered load.
        let seen: Double = Double(self.fullBytes + self.refill) / elapsed.inSeconds
        self.refill = 0
        if seen > self.drainRate ?? .infinity {
            self.drainRate = seen
        } else if let ratedAt, now - ratedAt >= Self.memory {
            self.drainRate = nil
            self.ratedAt = nil
        }
    }

    /// The send queue has emptied while writes were held back, so the link is faster than estimated.
    /// - Parameters:
    ///   - assumed: the rate that the unsent bound stands for.
    ///   - path: caps the estimate, because a slow link also runs dry when a whole congestion window is acknowledged at once.
    ///   - limit: the pacing rate. It caps the estimate too: running dry then means that this process was late.
    mutating func ranDry(at assumed: Double, on path: TCPSample?, pacedAt limit: Int?) {
        guard let rate = self.drainRate else { return }
        let possible: Double = max(rate, path?.highestRate ?? .infinity)
        self.drainRate = min(2 * max(rate, assumed), possible, limit.map(Double.init) ?? .infinity)
    }

    // MARK: How fast TCP delivers them

    /// A round is one round trip, but at least this long and this many segments, so that its rate is meaningful.
    private static let shortestRound: Duration = .milliseconds(20)
    private static let fewestSegments: Int = 24
    /// A link that has not been full for this long, and for a whole round, is idle or stalled.
    private static let idleTime: Duration = .milliseconds(250)

    /// The current round: its start, TCP's counters at that time, and its minimum length.
    private var round: (began: Instant, before: TCPSample, length: Duration)?
    private var lastFull: Instant?
    /// TCP's count at the end of the last whole round. A loss can stall the link for so long that its own round is given up.
    private var lost: Int = 0

    /// Returns whether a transfer has ended. Its measurements do not apply to the next.
    mutating func endTransferIfIdle(now: Instant) -> Bool {
        guard let lastFull, now - lastFull > max(Self.idleTime, self.round?.length ?? .zero) else { return false }
        self.round = nil
        self.lastFull = nil
        return true
    }

    /// Call whenever data has to wait. Returns the round that this completes, if any; only then is `sample` needed.
    mutating func wasFull(now: Instant, sample: () -> TCPSample?) -> Round? {
        self.lastFull = now
        if let round, now - round.began < round.length { return nil }
        guard let path = sample() else { return nil }
        if let round, path.delivered - round.before.delivered < Self.fewestSegments * path.segment { return nil }
        defer { self.round = (now, path, max(Self.shortestRound, path.roundTrip)) }
        guard let round else { return nil }
        defer { self.lost = path.lost }
        let seconds: Double = (now - round.began).inSeconds
        return Round(
            path: path, rate: Double(path.delivered - round.before.delivered) / seconds,
            receiveRate: Double(path.received - round.before.received) / seconds, hasLoss: path.lost > self.lost)
    }
}
