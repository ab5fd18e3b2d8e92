import Support
import TunnelWire

/// Detects a silent link and measures its round trip.
///
/// Any received byte counts as liveness. A PING is due after each interval; if no byte follows it for the rest of the timeout,
/// the link is silent.
struct Heartbeat: Sendable {
    enum Verdict: Equatable, Sendable {
        case fine
        /// Two intervals without a response, or one if the timeout is only three: avoid the link for new streams.
        case suspect
        /// The whole timeout without a response: close the link.
        case silent
    }

    /// What a peer may ask for: the bounds of a client's configuration.
    private static let shortestInterval = Duration.milliseconds(50)
    private static let longestTimeout = Duration.seconds(3 * 3_600)

    /// How much later than the dialer's PING an idle acceptor's own is due.
    private static let idleGrace = Duration.milliseconds(500)
    /// An idle acceptor that hears the dialer measures the round trip once in this many intervals.
    private static let idleIntervalsPerPing = 12

    private let side: SessionSide
    private let configured: (interval: Duration, idleInterval: Duration, timeout: Duration, isAnnounced: Bool)
    private let takesSlower: Bool
    private(set) var interval = Duration.zero
    private var timeout = Duration.zero
    private var isAnnouncementOwed = false
    private(set) var lastHeard: Instant
    private var unansweredSince: Instant?
    private var lastPing: Instant?
    /// A PING is due and waits for the link to become writable.
    private var isPingOwed = false
    /// The smoothed round trip (RFC 6298's weights), nil until the first PONG.
    private(set) var roundTrip: Duration?
    /// The last measurement, until it is collected for metrics.
    var sample: Duration?
    /// When the last PING that was answered had been sent.
    private(set) var answeredPing: Instant?

    init(_ configuration: SessionConfiguration, side: SessionSide = .dialer, now: Instant) {
        self.side = side
        self.takesSlower = configuration.takesSlowerHeartbeat
        self.configured = (
            configuration.heartbeatInterval, configuration.idleHeartbeatInterval, configuration.heartbeatTimeout,
            configuration.announcesHeartbeat
        )
        self.lastHeard = now
        self.setTiming(interval: self.configured.interval, timeout: self.configured.timeout)
    }

    private var idleInterval: Duration { max(self.interval, self.configured.idleInterval) }

    private mutating func setTiming(interval: Duration, timeout: Duration) {
        // A timeout below three intervals would leave no time to probe, so shorten the interval.
        self.interval = timeout >= interval * 3 ? interval : timeout / 4
        self.timeout = timeout
    }

    /// The timing to send to the peer, once on each link.
    mutating func takeAnnouncement() -> HeartbeatTiming? {
        guard self.isAnnouncementOwed else { return nil }
        self.isAnnouncementOwed = false
        return HeartbeatTiming(
            intervalMilliseconds: UInt32(clamping: self.interval.wholeMilliseconds),
            timeoutMilliseconds: UInt32(clamping: self.timeout.wholeMilliseconds))
    }

    /// Keeps to the peer's timing on this link. The timeout only grows: a peer that wants a shorter one enforces it itself.
    mutating func adopt(_ timing: HeartbeatTiming) {
        let shortest: Duration = self.takesSlower ? self.configured.interval : Self.shortestInterval
        self.setTiming(
            interval: max(shortest, .milliseconds(timing.intervalMilliseconds)),
            timeout: max(self.configured.timeout, min(.milliseconds(timing.timeoutMilliseconds), Self.longestTimeout)))
    }

    mutating func linkAttached(now: Instant) {
        // The peer may be a new process with another configuration.
        self.setTiming(interval: self.configured.interval, timeout: self.configured.timeout)
        self.isAnnouncementOwed = self.configured.isAnnounced
        self.lastHeard = now
        self.unansweredSince = nil
        self.lastPing = nil
        self.isPingOwed = false
    }

    mutating func heard(now: Instant) {
        self.lastHeard = now
        self.unansweredSince = nil
    }

    /// Records that bytes arrived at `instant` but cannot be read yet. Returns whether the link is then no longer silent.
    mutating func heardUnread(at instant: Instant, now: Instant) -> Bool {
        guard let since = self.unansweredSince, instant > since else { return false }
        self.unansweredSince = instant
        return self.verdict(now: now) != .silent
    }

    /// A PING is due at once on a new link, then at every interval, also under load, to track the round trip.
    func isPingDue(now: Instant, hasStreams: Bool) -> Bool { self.isPingOwed || now >= self.nextPing(hasStreams: hasStreams) }

    /// Counts a due PING as sent even if the link is not writable: a link that is full because the other end does not read is as
    /// dead as one that does not respond.
    mutating func timePassed(now: Instant, hasStreams: Bool) {
        guard now >= self.nextPing(hasStreams: hasStreams) else { return }
        self.pingSent(now: now)
        self.isPingOwed = true
    }

    mutating func pingSent(now: Instant) {
        self.lastPing = now
        self.isPingOwed = false
        if self.unansweredSince == nil { self.unansweredSince = now }
    }

    /// Makes a PING due now.
    mutating func probe() { self.isPingOwed = true }

    /// Returns when its PING was sent; nil if the mark is implausible.
    @discardableResult
    mutating func pongReceived(mark: UInt64, now: Instant) -> Instant? {
        // The peer controls all 64 bits of the mark.
        let (nanoseconds, overflow) = now.nanoseconds.subtractingReportingOverflow(Int64(bitPattern: mark))
        let sample = Duration.nanoseconds(nanoseconds)
        guard !overflow, sample >= .zero, sample < .seconds(600) else { return nil }
        self.sample = sample
        self.answeredPing = Instant(nanoseconds: Int64(bitPattern: mark))
        self.roundTrip = self.roundTrip.map { ($0 * 7 + sample) / 8 } ?? sample
        return self.answeredPing
    }

    func verdict(now: Instant) -> Verdict {
        guard let since = self.unansweredSince else { return .fine }
        if now >= since + (self.timeout - self.interval) { return .silent }
        return now >= since + min(self.interval * 2, self.timeout - self.interval * 2) ? .suspect : .fine
    }

    /// The next time a PING is due or the link times out.
    func deadline(hasStreams: Bool) -> Instant {
        let next = self.nextPing(hasStreams: hasStreams)
        guard let since = self.unansweredSince else { return next }
        return min(next, since + (self.timeout - self.interval))
    }

    private func nextPing(hasStreams: Bool) -> Instant {
        guard let lastPing = self.lastPing else { return self.lastHeard }
        if hasStreams || self.unansweredSince != nil { return lastPing + self.interval }
        guard self.side == .acceptor else { return lastPing + self.idleInterval }
        // The dialer's PINGs show that the link is alive, which spares a server with many idle clients half of its packets.
        return min(self.lastHeard + self.idleInterval + Self.idleGrace, lastPing + self.idleInterval * Self.idleIntervalsPerPing)
    }
}
