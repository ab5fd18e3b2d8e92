import Addresses
import Settings
import Support
import TunnelSession
import TunnelWire

/// Decides which endpoint to dial and when, to keep sessions with `links` *different* servers. Sans-IO.
///
/// Each missing link is a *vacancy*: the time from which it may be filled. While another link is up, a vacancy opens after a
/// random delay, because the lost link may come back and a thousand clients that lose one server must not hit the next at
/// once. With no link up, it opens immediately. An open vacancy allows one attempt. After 300 ms without an answer another
/// endpoint is tried in parallel, so that a blackholed server does not delay the rest.
///
/// An address that several servers share, such as a balancer's, has one more endpoint for each server of the cluster.
///
/// An endpoint:
/// ```
/// waiting (until `due`) ── dialled ──→ in flight ── session began ──→ connected ── session ended ──→ waiting
///                                          └─────────── failed ─────────────→ waiting
/// ```
/// The driver calls `next` until it returns nil, after every event and at `nextTimer`. The session's owner redials a lost
/// link itself, and reports the outcome to the plan.
struct LinkPlan: Sendable {
    enum Step: Sendable, Equatable {
        /// Resolve the name, then call `resolved` or `resolveFailed`.
        case resolve(HostPort)
        /// Dial for a new session, then call `sessionBegan` or `dialFailed`.
        case dial(Endpoint)
        /// Close this surplus session, then call `sessionEnded`.
        case retire(Endpoint)
    }

    /// After this long without an answer, another attempt starts in parallel.
    static let attemptDelay = Duration.milliseconds(300)
    /// A vacancy opens within this long while another link is up.
    static let replacementSpread = Duration.seconds(2)
    /// A vacancy opens within this long while no link is up.
    static let firstAttemptSpread = Duration.milliseconds(100)
    /// The minimum interval, plus up to 25% jitter, for rechecking which server an address leads to or re-resolving a name.
    static let recheckInterval = Duration.seconds(60)
    /// How long a surplus link is kept.
    static let surplusTimeout = Duration.seconds(60)
    /// How long to wait before looking again for a link that may be retired.
    static let surplusRecheck = Duration.seconds(5)
    /// How long the answer to a lookup serves further attempts.
    static let lookupFreshness = Duration.seconds(1)
    /// How long a waiting connection speeds up attempts.
    static let hurryDuration = Duration.seconds(5)
    /// The longest wait between two attempts at an endpoint while hurried.
    static let hurriedWait = Duration.milliseconds(500)
    /// The maximum time to avoid a server where another process of this installation took over; the minimum is half of it.
    static let takeoverWait = Duration.seconds(15)
    static let maximumAddressesPerName = 16

    /// How many links to hold.
    private(set) var links: Int
    /// The known entries, in the directory's order.
    var entries: [HostPort] = []
    var names: [HostPort: Name] = [:]
    /// The names of the cluster's servers, and the entries that are announced for more than one of them.
    var servers: [String] = []
    var announcedAsShared: Set<HostPort> = []
    /// The targets at which different servers of a cluster have answered, with the latest one's name.
    var seenAsShared: [HostPort: String] = [:]
    var endpointStates: [Endpoint: EndpointState] = [:]
    var dials: [Endpoint: Dial] = [:]
    var sessions: [Endpoint: SessionState] = [:]
    /// For each missing link, when it may be filled; sorted.
    var vacancies: [Instant]
    /// Servers to avoid, and until when.
    var avoidedUntil: [WireID: Instant] = [:]
    /// The addresses left to try for a requested server, and the endpoints already tried.
    var demanded: [HostPort] = []
    var demandedServer: String?
    var demandTried: Set<Endpoint> = []
    /// The entries that come from the configuration.
    var configured: Set<HostPort> = []
    var hurriedUntil = Instant.beginning
    /// When to look for a link to retire; nil without a surplus.
    var surplusReview: Instant?
    var everBegan = false
    /// Since when at least one usable link has been up without interruption.
    var linkedSince: Instant?
    /// When `next` was last called.
    var lastPoll = Instant.beginning

    init(links: Int) {
        self.links = max(1, links)
        self.vacancies = Array(repeating: .beginning, count: self.links)
    }

    /// Changes the number of links. Missing ones are dialled at once; extra ones are retired like any surplus.
    mutating func setLinks(_ links: Int) {
        self.links = max(1, links)
        self.closeVacancies()
        let missing = self.links - self.fullLinks - self.vacancies.count
        if missing > 0 { self.vacancies.insert(contentsOf: Array(repeating: .beginning, count: missing), at: 0) }
    }

    /// Sessions that have a link and whose server takes new streams.
    var hotLinks: Int { self.sessions.values.count(where: \.isHot) }

    /// The hot links that count towards `links`. A degraded link does not count, so that another server is dialled.
    var fullLinks: Int { self.sessions.values.count { $0.isHot && !$0.isDegraded } }

    /// Every known endpoint rejected this client's credentials on its last attempt, and none ever accepted them.
    var isRefusedEverywhere: Bool {
        let known = self.addressEndpoints
        return !self.everBegan && !known.isEmpty && known.allSatisfy { self.endpointStates[$0]?.isRefused == true }
    }

    /// The next step due now; nil if there is none before `nextTimer`.
    mutating func next(now: Instant, using rng: inout some RandomNumberGenerator) -> Step? {
        self.lastPoll = now
        self.avoidedUntil = self.avoidedUntil.filter { $0.value > now }
        if let endpoint = self.surplus(now: now) {
            self.sessions[endpoint]?.isRetiring = true
            return .retire(endpoint)
        }
        if let step = self.demandedStep(now: now) { return step }
        guard self.openVacancies(now: now) > self.recentAttempts(now: now) else { return nil }
        if let best = self.bestCandidate(among: self.endpoints, now: now) { return self.attempt(best, now: now) }
        // Nothing to dial: check whether a name has gained addresses.
        guard let name = self.entries.first(where: { self.names[$0]?.isDue(now: now) ?? false }) else { return nil }
        return self.lookUp(name, now: now)
    }

    /// When to call `next` again if no event occurs; always after the last call.
    var nextTimer: Instant? {
        var deadlines = [self.surplusReview].compactMap(\.self)
        if !self.demanded.isEmpty { deadlines += self.dials.values.filter(\.isDemanded).map { $0.since + Self.attemptDelay } }
        if !self.vacancies.isEmpty {
            deadlines += self.vacancies
            deadlines += self.dials.values.map { $0.since + Self.attemptDelay }
            deadlines += self.sessions.values.compactMap { $0.successor?.until }
            deadlines += self.names.values.map { $0.lookup.map { $0 + Self.attemptDelay } ?? $0.refreshAt }
            deadlines += self.endpoints.filter { !self.isTaken($0) }.map { self.due($0) }
        }
        return deadlines.filter { $0 > self.lastPoll }.min()
    }

    private func openVacancies(now: Instant) -> Int { self.vacancies.count { $0 <= now } }

    /// Dials and lookups younger than `attemptDelay`.
    private func recentAttempts(now: Instant) -> Int {
        self.dials.values.count { now - $0.since < Self.attemptDelay }
            + self.names.values.count { name in name.lookup.map { now - $0 < Self.attemptDelay } ?? false }
    }
}

extension Instant {
    /// Earlier than any event.
    static let beginning = Instant(nanoseconds: 0)
}
