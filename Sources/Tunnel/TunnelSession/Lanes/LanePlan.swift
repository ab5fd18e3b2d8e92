import Support

/// Decides when the dialer of a session opens its lane, and when it closes it. Sans-IO.
///
/// The plan is consulted only when packets pass, so an idle session needs no timer.
package struct LanePlan: Sendable {
    private enum State: Sendable {
        /// Can transition to: dialling.
        case closed(until: Instant)
        /// Can transition to: open, closed.
        case dialling
        /// Can transition to: closed.
        case open(since: Instant)
    }

    /// On a shorter path, a retransmission delays a packet less than a busy machine does.
    static let shortestRoundTrip: Duration = .milliseconds(5)
    /// A link is busy if it carries this many bytes within `busyWindow`, or more at that rate.
    static let busyBytes: Int = 128 << 10
    private static let busyWindow: Duration = .seconds(2)
    static let idleTimeout: Duration = .seconds(30)
    /// Closing loses what is on its way, so the lane waits for a pause.
    private static let quietTime: Duration = .seconds(1)

    private var state: State = .closed(until: .distantPast)
    private var backoff = Backoff(from: .seconds(1), to: .seconds(300))
    private var window: (start: Instant, bytes: Int)
    private var busyAt: Instant?
    private var usedAt: Instant = .distantPast

    /// - Parameter bytes: all that the main link has carried so far.
    package init(bytes: Int, now: Instant) { self.window = (now, bytes) }

    /// Whether `observe` has anything to decide. Most packets need not gather its arguments.
    package func isDue(bytes: Int, now: Instant) -> Bool {
        bytes - self.window.bytes >= Self.busyBytes || now - self.window.start > Self.busyWindow
    }

    /// Returns whether to dial now.
    /// - Parameter roundTrip: the shortest of the main link.
    package mutating func observe(bytes: Int, roundTrip: Duration?, now: Instant) -> Bool {
        guard self.isDue(bytes: bytes, now: now) else { return false }
        let elapsed: Duration = now - self.window.start
        let count: Int = bytes - self.window.bytes
        self.window = (now, bytes)
        guard Double(count) >= Double(Self.busyBytes) * max(1, elapsed / Self.busyWindow) else { return false }
        self.busyAt = now
        guard case .closed(let until) = self.state, now >= until, roundTrip ?? .zero >= Self.shortestRoundTrip else {
            return false
        }
        self.state = .dialling
        return true
    }

    package mutating func opened(now: Instant) { self.state = .open(since: now) }

    /// The lane has carried a packet.
    package mutating func used(now: Instant) { self.usedAt = now }

    /// The dial has failed, or the lane has ended. A proxy may allow a worker only so many connections.
    package mutating func closed(now: Instant) {
        if case .open(let since) = self.state, now - since >= Self.idleTimeout { self.backoff.reset() }
        self.state = .closed(until: now + self.backoff.next())
    }

    package func isIdle(now: Instant) -> Bool {
        guard let busyAt = self.busyAt else { return false }
        return now >= busyAt + Self.idleTimeout && now >= self.usedAt + Self.quietTime
    }
}
