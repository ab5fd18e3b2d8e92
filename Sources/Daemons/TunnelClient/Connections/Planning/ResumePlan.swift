import Addresses
import Settings
import Support
import TunnelSession

/// Decides where and when to redial a session's server after its link broke, and when to give the session up. Sans-IO.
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
        /// Another server of the cluster answered, because it could not forward the link.
        case otherServer
        /// The expected instance does not know the session.
        case unknownSession
        /// Any transient failure.
        case other
    }

    /// The ways to the session's server.
    struct Paths: Sendable {
        var own: Endpoint
        /// Several servers stand behind `own`, so a refusal comes from their balancer.
        var isShared = false
        /// The new addresses of its name, if that has moved.
        var moved: [Endpoint] = []
        /// The server's other addresses.
        var aliases: [Endpoint] = []
        /// The addresses of linked servers that can forward a link.
        var detours: [Endpoint] = []
        /// Another server is being dialled, and may soon be a detour.
        var expectsDetour = false

        fileprivate var targets: [Target] {
            let kinds: [(Target.Kind, [Endpoint])] = [
                (.own, [self.own]), (.moved, self.moved), (.alias, self.aliases), (.detour, self.detours),
            ]
            var seen: Set<HostPort> = []
            return kinds.flatMap { kind, endpoints in
                endpoints.filter { seen.insert($0.target).inserted }.map { Target(kind: kind, endpoint: $0) }
            }
        }
    }

    struct Target: Sendable, Equatable {
        enum Kind: Sendable { case own, moved, alias, detour }

        var kind: Kind
        var endpoint: Endpoint
    }

    enum Step: Sendable, Equatable {
        /// Redial for the same session after this delay.
        case resume(after: Duration)
        /// The session is over.
        case abandon
        /// Dial the same target for a new session. The old one ends only once that is established.
        case replace
    }

    private var backoff: Backoff = .serverDials
    /// Consecutive refusals at the server's own, unshared address.
    private var refusals = 0
    /// Failed dials since the link was lost.
    private var failures = 0
    /// The index of the next target.
    private var turn = 0
    private var prefersDetour = false
    private var linkedAt: Instant?
    /// Consecutive short-lived links.
    private var shortLived = 0

    /// A link is short-lived below `short`; one that reaches `long` resets the count.
    private static let short = Duration.seconds(1)
    private static let long = Duration.seconds(10)
    /// Each short-lived link adds this to the redial delay, up to a second.
    private static let pauseStep = Duration.milliseconds(10)

    /// Two refused connections this far apart mean that the server process is gone, unless another server can reach it.
    private static let refusalRetryDelay = Duration.milliseconds(200)
    /// The refusals after which a detour is no longer waited for.
    private static let maximumRefusals = 4

    /// The maximum delay between dials of an unresponsive server. Short, because the resume window bounds the attempts, and a
    /// network that recovers within it should be noticed at once.
    private static let maximumDelay = Duration.milliseconds(250)
    /// The same when another server answers, because each of those dials costs it a TLS handshake.
    private static let maximumAnsweredDelay = Duration.seconds(1)
    /// The connect timeout is at least this, or `timeoutRoundTrips` round trips. The kernel retransmits a SYN after 1, 3 and
    /// 7 s, and waiting for that would miss a network that recovers in between.
    private static let minimumConnectTimeout = Duration.milliseconds(500)
    private static let timeoutRoundTrips = 4

    static func connectTimeout(roundTrip: Duration?) -> Duration {
        max(Self.minimumConnectTimeout, (roundTrip ?? .zero) * Self.timeoutRoundTrips)
    }

    /// Dials keep failing. With the other servers' report that this one is dead, that resets some streams: see `FailFast`.
    var isFailing: Bool { self.failures >= 2 }

    /// Called when a link is attached to the session.
    mutating func connected(now: Instant) {
        self.backoff.reset()
        self.refusals = 0
        self.failures = 0
        self.turn = 0
        self.prefersDetour = false
        self.linkedAt = now
    }

    /// Returns the delay before the first redial: zero, unless links keep breaking right after they connect. Handshakes are
    /// too expensive to repeat in a tight loop.
    /// - Parameter isPathDown: the server's own address is known to be silent, so start with a detour.
    mutating func lost(now: Instant, isPathDown: Bool = false) -> Duration {
        self.prefersDetour = isPathDown
        let lasted = self.linkedAt.map { now - $0 } ?? .zero
        if lasted >= Self.long { self.shortLived = 0 }
        guard lasted < Self.short else { return .zero }
        self.shortLived += 1
        return self.shortLived == 1 ? .zero : min(Self.pauseStep * self.shortLived, .seconds(1))
    }

    /// Where to dial now. The paths take turns, because one may be down while another works.
    mutating func target(among paths: Paths) -> Target {
        let targets = paths.targets
        if self.prefersDetour, let detour = targets.firstIndex(where: { $0.kind == .detour }) { self.turn = detour }
        self.prefersDetour = false
        return targets[self.turn % targets.count]
    }

    mutating func failed(
        _ failure: Failure, at kind: Target.Kind, among paths: Paths, using rng: inout some RandomNumberGenerator
    ) -> Step {
        self.failures += 1
        switch (kind, failure) {
        // The name's old address may now be another machine's, so try the new ones before trusting this failure.
        case (.own, _) where self.turn == 0 && !paths.moved.isEmpty: break
        case (.own, .connectionRefused) where !paths.isShared: return self.refused(paths)
        case (.detour, _) where self.refusals >= 2: return .abandon
        // The server may have restarted when it moved, as a pod does.
        case (.own, .otherInstance), (.moved, .otherInstance): return .replace
        case (.own, .unknownSession), (.detour, .unknownSession): return .abandon
        // Another address may be another machine by now, whose answer says nothing about the session.
        default: break
        }
        self.refusals = 0
        self.turn += 1
        let limit = failure == .otherServer ? Self.maximumAnsweredDelay : Self.maximumDelay
        return .resume(after: self.backoff.next(atMost: limit, using: &rng))
    }

    /// A firewall refuses as a machine without the process does. One dial through another server tells them apart.
    private mutating func refused(_ paths: Paths) -> Step {
        self.refusals += 1
        if self.refusals >= 2, paths.targets.contains(where: { $0.kind == .detour }) {
            self.prefersDetour = true
            return .resume(after: .zero)
        }
        let limit = paths.expectsDetour ? Self.maximumRefusals : 2
        return self.refusals < limit ? .resume(after: Self.refusalRetryDelay) : .abandon
    }
}
