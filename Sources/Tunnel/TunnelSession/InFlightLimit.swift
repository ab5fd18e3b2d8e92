import DequeModule
import Support

/// Bounds a session's unacknowledged bytes to what its ACKs show the path to carry in a target round trip. Sans-IO.
///
/// A proxy or front acknowledges TCP at once and queues the bytes itself, where no socket option sees them and no urgent frame can
/// overtake them. The session's own ACKs come from the other end, so they cover every queue on the way.
///
/// The limit only rises while ACKs are on time. Late ones mean that the path has become slower, or that others have made it longer.
/// As in BBR's ProbeRTT, DATA then pauses until the session's own queue is empty: that shows the rate, and a PING shows the rest.
/// Lowering the limit without this would starve the session beside any traffic that fills a queue.
///
/// This is the only measurement that tells the session's own queue from the *foreign delay*, so the link asks for it too.
struct InFlightLimit: Sendable {
    /// The moment at which a frame was sent.
    private struct Mark: Sendable {
        /// The session's counts after that frame.
        var sent: UInt64
        var acknowledged: UInt64
        var time: Instant
    }

    private enum Phase: Sendable {
        /// Can transition to: draining.
        case sending
        /// DATA waits until `end` is acknowledged. Can transition to: pinging.
        case draining(from: Mark, end: UInt64)
        /// DATA follows a PING onto the empty path. `rate` is in bytes per second. Can transition to: sending.
        case pinging(since: Instant, rate: Double)
    }

    /// The slowest ACK of the last one to two target round trips.
    private struct SlowestRoundTrip: Sendable {
        private var current: Duration = .zero
        private var previous: Duration = .zero
        private var currentUntil: Instant = .distantPast

        var value: Duration { max(self.current, self.previous) }

        mutating func note(_ roundTrip: Duration, period: Duration, now: Instant) {
            if now >= self.currentUntil {
                self.previous = self.current
                self.current = .zero
                self.currentUntil = now + period
            }
            self.current = max(self.current, roundTrip)
        }
    }

    /// This many bytes take a second at 1 Mbit/s, and are no less than a stream's first two windows.
    static let initial = 128 << 10
    /// Two TLS records: the other end can acknowledge only whole ones.
    static let least = 32 << 10
    private static let markSpacing: UInt64 = 16 << 10
    /// Covers delayed ACKs, and a busy process at either end.
    private static let leastAllowance = Duration.milliseconds(100)
    /// Sessions on one line each take the others' queues for a foreign delay, and drive each other up to this.
    private static let largestShare: Duration = .milliseconds(300)
    /// A longer foreign delay is taken for a neighbour's queue.
    private static let sharedQueue: Duration = .milliseconds(70)
    /// A neighbour's transfer makes the queue overflow about this often.
    private static let contentionTime: Duration = .seconds(12)
    /// How often the path is measured again while the limit holds data back.
    private static let measuringInterval = Duration.seconds(10)

    private(set) var bytes = Self.initial
    /// The shortest round trip of this link.
    private(set) var shortestRoundTrip: Duration?
    /// The shortest since the path was last measured. It includes the queues of others.
    private var baseRoundTrip: Duration?
    private var measuredAt = Instant.distantPast
    private var slowest = SlowestRoundTrip()
    /// Until then, the queue counts as one that a neighbour makes overflow.
    private var contendedUntil: Instant = .distantPast
    private var phase = Phase.sending
    /// Unacknowledged, oldest first.
    private var marks: Deque<Mark> = []
    private let isEnforced: Bool
    /// The next ACK then begins a measurement, even if the limit is not enforced.
    var isMeasurementWanted = false
    /// The foreign delay that the last measurement found, until the link takes it.
    var newForeignDelay: Duration?

    /// - Parameter isEnforced: false only measures the path.
    init(isEnforced: Bool) { self.isEnforced = isEnforced }

    /// What the path takes beyond its shortest round trip while this session queues nothing.
    private var foreignDelay: Duration { (self.baseRoundTrip ?? .zero) - (self.shortestRoundTrip ?? .zero) }

    /// Two more round trips let TCP repair a loss without running dry, and the limit grow faster than slow start.
    private var target: Duration {
        (self.baseRoundTrip ?? .zero) + max(Self.leastAllowance, (self.shortestRoundTrip ?? .zero) * 2, self.shareOfQueue)
    }

    /// A queue serves each sender by its part of it, so beside a neighbour that keeps 200 ms in it, this session keeps 220 ms. The
    /// tenth on top makes up for its pauses.
    private var shareOfQueue: Duration { min(self.foreignDelay * 1.1, Self.largestShare) }

    /// Whether a full frame would take much of the target round trip.
    var isNarrow: Bool { self.bytes < Self.initial }

    /// After how many bytes without an ACK of their own a PING has to follow.
    var confirmationSpacing: Int { min(self.bytes / 8, 1 << 20) }

    /// The part of the limit that is due to the length of the path.
    var pathBytes: Int { Int(Double(self.bytes) * 3 * (self.shortestRoundTrip ?? .zero).inSeconds / self.target.inSeconds) }

    func allowsData(unacknowledged: UInt64) -> Bool {
        if case .draining = self.phase { return false }
        return unacknowledged < self.bytes || !self.isEnforced
    }

    /// Keeps the limit, because most links take the path of the one before.
    mutating func linkAttached(now: Instant) {
        self.shortestRoundTrip = nil
        self.baseRoundTrip = nil
        self.measuredAt = now
        self.phase = .sending
        self.marks.removeAll()
        self.isMeasurementWanted = false
        self.newForeignDelay = nil
    }

    mutating func noteContention(now: Instant) { self.contendedUntil = now + Self.contentionTime }

    /// Call after each new DATA frame, with the session's counts.
    mutating func sentData(sent: UInt64, acknowledged: UInt64, now: Instant) {
        if let last = self.marks.last, sent - last.sent < Self.markSpacing { return }
        self.marks.append(Mark(sent: sent, acknowledged: acknowledged, time: now))
    }

    /// Call for each ACK, which has raised the count from `before` to `count`. Returns whether to send a PING now.
    mutating func acknowledged(_ count: UInt64, before: UInt64, sent: UInt64, now: Instant) -> Bool {
        if case .sending = self.phase, let oldest = self.marks.first,
            self.needsMeasuring(waited: now - oldest.time, unacknowledged: sent - before, now: now)
        {
            self.phase = .draining(from: oldest, end: sent)
        }
        var newest: Mark?
        while let mark = self.marks.first, mark.sent <= count { newest = self.marks.popFirst() }
        guard case .draining(let start, let end) = self.phase else {
            if let newest { self.raise(delivered: Double(count - newest.acknowledged), in: now - newest.time, now: now) }
            return false
        }
        guard count >= end else { return false }
        let rate = Double(count - start.acknowledged) / (now - start.time).inSeconds
        self.phase = .pinging(since: now, rate: rate)
        self.measuredAt = now
        self.fit(to: rate)
        return true
    }

    mutating func pingAnswered(sentAt: Instant, now: Instant) {
        self.note(roundTrip: now - sentAt)
        guard case .pinging(let since, let rate) = self.phase, sentAt >= since else { return }
        self.baseRoundTrip = now - sentAt
        self.phase = .sending
        self.fit(to: rate)
        self.isMeasurementWanted = false
        self.newForeignDelay = self.foreignDelay
        self.slowest = SlowestRoundTrip()
    }

    private func needsMeasuring(waited: Duration, unacknowledged: UInt64, now: Instant) -> Bool {
        if self.isMeasurementWanted { return true }
        // With less, the delay is not of this session's making, and the rate says nothing about the path.
        guard self.isEnforced, unacknowledged >= Self.least, self.baseRoundTrip != nil else { return false }
        let target = self.target
        // When a queue that a neighbour fills overflows, ACKs stall for some round trips. The neighbour has then just slowed down, so a
        // measurement would find too little.
        let overdue: Duration = target * (self.foreignDelay > Self.sharedQueue ? 8 : 2)
        if waited > overdue, self.bytes > Self.least { return true }
        return unacknowledged >= self.bytes && waited > target * 0.75 && now - self.measuredAt >= Self.measuringInterval
    }

    private mutating func raise(delivered: Double, in roundTrip: Duration, now: Instant) {
        self.note(roundTrip: roundTrip)
        self.slowest.note(roundTrip, period: self.target, now: now)
        // While a second worker on this line pauses to measure, ACKs come early. A limit that rose by them would be that worker's
        // next foreign delay, and so on, until the queue is full. But a neighbour that has slowed down after an overflow soon takes
        // the room back, so that room is taken at once.
        let mayBeAnotherSession: Bool = self.foreignDelay > Self.sharedQueue && now >= self.contendedUntil
        let taken = (mayBeAnotherSession ? self.slowest.value : roundTrip).inSeconds
        let target = self.target.inSeconds
        // A short burst may pass a shaper at any speed, so it justifies only four times as much.
        if taken <= target { self.bytes = max(self.bytes, Int(delivered * target / max(taken, target / 4))) }
    }

    private mutating func note(roundTrip: Duration) {
        self.shortestRoundTrip = min(self.shortestRoundTrip ?? roundTrip, roundTrip)
        self.baseRoundTrip = min(self.baseRoundTrip ?? roundTrip, roundTrip)
    }

    private mutating func fit(to rate: Double) { self.bytes = max(Self.least, Int(rate * self.target.inSeconds)) }
}
