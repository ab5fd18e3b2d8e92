import Support
import TunnelSession

/// Decides when to redial a session's server after its link broke, and when to give the session up. Sans-IO.
///
/// ```
/// up ── link lost ──→ resuming ── resumed ──→ up
///                        └── any of the rules ──→ over
/// ```
struct ResumePlan: Sendable {
    /// Why a dial to resume the session failed.
    enum Failure: Sendable, Equatable {
        case connectionRefused
        /// A different instance answered. That proves nothing until it has authenticated.
        case otherInstance
        /// The expected instance does not know the session.
        case unknownSession
        /// Any transient failure.
        case other
    }

    enum Step: Sendable, Equatable {
        /// Redial for the same session after this delay.
        case resume(after: Duration)
        /// The session is over.
        case abandon
        /// Dial for a new session. The old one ends only once that is established.
        case replace
    }

    private var backoff = Backoff()
    private var refusals = 0
    private var linkedAt: Instant?
    /// Consecutive short-lived links.
    private var shortLived = 0

    /// A link is short-lived below `short`; one that reaches `long` resets the count.
    private static let short = Duration.seconds(1)
    private static let long = Duration.seconds(10)
    /// Each short-lived link adds this to the redial delay, up to a second.
    private static let pauseStep = Duration.milliseconds(10)

    /// Two refused connections this far apart mean that the server process is gone.
    private static let refusalRetryDelay = Duration.milliseconds(200)

    /// The maximum delay between dials of an unresponsive server. Short, because the resume window bounds the attempts, and a
    /// network that recovers within it should be noticed at once.
    private static let maximumDelay = Duration.milliseconds(250)
    /// The connect timeout is at least this, or `timeoutRoundTrips` round trips. The kernel retransmits a SYN after 1, 3 and
    /// 7 s, and waiting for that would miss a network that recovers in between.
    private static let minimumConnectTimeout = Duration.milliseconds(500)
    private static let timeoutRoundTrips = 4

    static func connectTimeout(roundTrip: Duration?) -> Duration {
        max(Self.minimumConnectTimeout, (roundTrip ?? .zero) * Self.timeoutRoundTrips)
    }

    /// Called when a link is attached to the session.
    mutating func connected(now: Instant) {
        self.backoff.reset()
        self.refusals = 0
        self.linkedAt = now
    }

    /// Returns the delay before the first redial: zero, unless links keep breaking right after they connect. Handshakes are
    /// too expensive to repeat in a tight loop.
    mutating func lost(now: Instant) -> Duration {
        let lasted = self.linkedAt.map { now - $0 } ?? .zero
        if lasted >= Self.long { self.shortLived = 0 }
        guard lasted < Self.short else { return .zero }
        self.shortLived += 1
        return self.shortLived == 1 ? .zero : min(Self.pauseStep * self.shortLived, .seconds(1))
    }

    mutating func failed(_ failure: Failure, using rng: inout some RandomNumberGenerator) -> Step {
        self.refusals = failure == .connectionRefused ? self.refusals + 1 : 0
        switch failure {
        case .connectionRefused where self.refusals >= 2: return .abandon
        case .connectionRefused: return .resume(after: Self.refusalRetryDelay)
        case .otherInstance: return .replace
        case .unknownSession: return .abandon
        case .other: return .resume(after: self.backoff.next(atMost: Self.maximumDelay, using: &rng))
        }
    }
}
