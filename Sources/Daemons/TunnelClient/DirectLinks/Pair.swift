import Support
import TunnelTransport
import TunnelWire

/// What a worker knows of one other worker, and when it dials that one. Sans-IO.
struct Pair {
    enum Link: Equatable {
        case down(due: Instant)
        case dialling
        case up(since: Instant)
    }

    /// Each raw value is a metric label value.
    enum State: String, CaseIterable {
        case direct
        /// The other worker is being introduced or dialled.
        case pending
        case unreachable
        /// A direct link exists, but the path through the servers is better.
        case slower
        case offline
        case denied
    }

    private static let longestPause: Duration = .seconds(300)
    static let stableTime: Duration = .seconds(10)

    /// The last known locator stays in it while the other worker is offline. Nil until a server has answered.
    private(set) var introduction: Introduction?
    private(set) var isOnline: Bool = true
    var link: Link
    /// Halved every minute.
    var packets: Int = 0
    var lastUsed: Instant
    var record = DialRecord()
    /// Longer at one end, so that they seldom dial each other at once.
    private let stagger: Duration
    private var isDisputed: Bool = false
    private var failure: String?
    /// Whether a dial has failed since the last link, and since the last change that may have been its cause.
    private var hasFailedToDial: Bool = false
    private var backoff = Backoff(from: .milliseconds(500), to: Self.longestPause, factor: 4)
    private var lostAt: Instant?

    init(dialsFirst: Bool, stored: Introduction? = nil, now: Instant) {
        self.introduction = stored
        self.link = .down(due: now)
        self.lastUsed = now
        self.lostAt = stored == nil ? nil : now
        // Either way, the other worker needs a moment to get its own introduction.
        self.stagger = .milliseconds(dialsFirst ? 150 : 400)
    }

    var key: [UInt8]? { self.introduction?.key }
    var isUp: Bool { if case .up = self.link { true } else { false } }
    /// Whether it has no link although this worker has tried.
    var isUnreachable: Bool { !self.isUp && self.isOnline && self.key != nil && self.hasFailedToDial }
    var isNeighbour: Bool { self.introduction?.isNeighbour ?? false }

    /// Nil if it is not to be dialled.
    var due: Instant? {
        guard case .down(let due) = self.link, self.introduction?.locator != nil else { return nil }
        return due
    }

    /// One server's denial suffices, because the others may not have heard of a revocation or a new token yet.
    /// - Parameter answers: of the servers that list it.
    mutating func merge(_ answers: [Introduction], now: Instant) {
        guard var new = answers.first(where: { $0.key == nil }) ?? answers.first(where: { $0.locator != nil }) ?? answers.first
        else { return }
        self.isDisputed = new.key != nil && answers.contains { $0.key != new.key }
        if self.isDisputed { new = Introduction(address: new.address, name: new.name, verdict: .denied(.unknown)) }
        let old: Introduction? = self.introduction
        let wasOnline: Bool = self.isOnline
        self.isOnline = new.locator != nil
        new.isNeighbour = answers.contains(where: \.isNeighbour)
        // Keep the locator of an offline worker: it may have lost only its uplink, and still be reachable directly.
        if !self.isOnline, new.key != nil, new.name == old?.name {
            new.locator = old?.locator
            new.isNeighbour = self.isNeighbour
        }
        self.introduction = new
        let hasReturnedOrMoved: Bool = self.isOnline && (!wasOnline || new.locator != old?.locator)
        if new.key != old?.key || hasReturnedOrMoved { self.retrySoon(now: now) }
    }

    /// Something has changed that may have made the last dial fail.
    mutating func retrySoon(now: Instant) {
        self.backoff.reset()
        self.record = DialRecord()
        self.hasFailedToDial = false
        if self.lostAt != nil { self.lostAt = now }
        if case .down = self.link { self.link = .down(due: now + self.stagger) }
    }

    /// A link that fails right after its handshake, as on a path that drops large packets, has not ended the outage.
    mutating func lost(_ reason: String, now: Instant) {
        guard case .up(let since) = self.link else { return }
        let wasStable: Bool = now - since >= Self.stableTime
        let lostAt: Instant = wasStable ? now : (self.lostAt ?? now)
        if wasStable { self.record.resetSimultaneousOpen() }
        self.failure = "the link was lost: \(reason)"
        self.hasFailedToDial = false
        self.lostAt = lostAt
        self.link = .down(due: now + max(self.stagger, RedialPace.pause(afterOutageOf: now - lostAt, atMost: Self.longestPause)))
    }

    /// A path that has worked is tried much more often than one that never has.
    mutating func dialFailed(_ reason: String, now: Instant) {
        guard self.link == .dialling else { return }
        let pace: Duration? = self.lostAt.map { RedialPace.pause(afterOutageOf: now - $0, atMost: Self.longestPause) }
        self.failure = reason
        self.hasFailedToDial = true
        self.link = .down(due: now + (pace ?? self.backoff.delay))
        self.backoff.lengthen()
    }

    /// The problem is nil if the path is direct.
    var status: (state: State, problem: String?) {
        switch self.introduction?.verdict {
        case nil: (.pending, "no server has introduced it yet")
        case .denied(.clusterSetting)?: (.denied, "direct_links is off in the cluster settings")
        case .denied(.notEnrolled)?: (.denied, "one of the two has not joined by invitation")
        case .denied(.unknown)?:
            (.denied, self.isDisputed ? "the servers disagree about its token" : "a server does not admit it")
        case .granted? where self.isUp: (.direct, nil)
        case .granted? where !self.isOnline: (.offline, "it is offline, or has direct_links: false")
        case .granted? where self.failure == nil: (.pending, "dialling")
        case .granted?:
            (.unreachable, [self.failure, self.record.simultaneousOpenFailure].compactMap(\.self).joined(separator: "; "))
        }
    }
}
