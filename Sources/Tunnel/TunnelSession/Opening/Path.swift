import Support
import TunnelWire

/// Identifies a session on which streams can be opened. Assigned by the owner; a new session is a new path.
package struct PathID: Hashable, Comparable, Sendable {
    package var rawValue: UInt64

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }

    package static func < (left: PathID, right: PathID) -> Bool { left.rawValue < right.rawValue }
}

/// What the other end of a path announces about one destination.
package struct Offer: Equatable, Sendable {
    package var isHealthy: Bool
    /// Whether an accepted but slow dial may be hedged on another path.
    package var mayHedgeDial: Bool

    package init(isHealthy: Bool, mayHedgeDial: Bool = false) {
        self.isHealthy = isHealthy
        self.mayHedgeDial = mayHedgeDial
    }
}

/// Ranks the paths that can serve a destination, before round trips are compared. The lowest wins.
package enum PathPreference: Int, Comparable, Sendable {
    case first
    /// Relayed through another process, which costs more.
    case second
    /// The other end is about to stop. Used only when there is no other path.
    case last

    package static func < (left: PathPreference, right: PathPreference) -> Bool { left.rawValue < right.rawValue }
}

/// What `SessionChoice` knows about one path.
struct Path: Sendable {
    /// How well a path serves a destination, the best first.
    enum Fitness: Int, Comparable, Sendable {
        case fit
        /// The other end reports the target as down, and refuses at once if it still is.
        case unhealthy
        /// The other end may not respond at all.
        case suspect
        /// The other end does not offer it.
        case unoffered

        static func < (left: Fitness, right: Fitness) -> Bool { left.rawValue < right.rawValue }
    }

    /// Breaks ties between paths; random, so that a fleet spreads over the servers.
    let rank: UInt64
    var preference: PathPreference
    var isLinked = true
    var isDraining = false
    /// Two heartbeats went unanswered.
    var isHeartbeatLate = false
    /// Since when OPENs have gone unanswered; nil if they are answered.
    private(set) var unansweredSince: Instant?
    private(set) var missedInARow = 0
    /// The smoothed round trip of the link, nil until known.
    var roundTrip: Duration?
    /// The smoothed time from OPEN to ACCEPTED, nil until measured.
    private(set) var acceptTime: Duration?
    /// Nil until the other end has announced its services.
    var offers: [Destination: Offer]?

    /// Consecutive late ACCEPTEDs that make a path suspect.
    private static let missesForSuspicion = 3

    init(rank: UInt64, preference: PathPreference = .first) {
        self.rank = rank
        self.preference = preference
    }

    var isSuspect: Bool { self.isHeartbeatLate || self.unansweredSince != nil }

    /// Whether the path can take new streams.
    var isUsable: Bool { self.isLinked && !self.isDraining }

    /// Whether it can take them and is responsive.
    var isReady: Bool { self.isUsable && !self.isSuspect }

    func fitness(for destination: Destination) -> Fitness {
        // Only services are announced.
        guard let offers = self.offers, !destination.isAddress else { return self.isSuspect ? .suspect : .fit }
        guard let offer = offers[destination] else { return .unoffered }
        if self.isSuspect { return .suspect }
        return offer.isHealthy ? .fit : .unhealthy
    }

    func mayHedgeDial(_ destination: Destination) -> Bool { self.offers?[destination]?.mayHedgeDial ?? false }

    /// How long to wait for ACCEPTED before hedging.
    var acceptHedgeDelay: Duration { HedgeDelay.after(self.acceptTime ?? self.roundTrip, unknown: .milliseconds(250)) }

    /// Records an answered OPEN; `time` is nil if it is not a valid sample, as after a link failure.
    mutating func accepted(after time: Duration?) {
        self.missedInARow = 0
        self.unansweredSince = nil
        if let time { self.acceptTime = HedgeDelay.smoothed(self.acceptTime, time) }
    }

    /// Records an OPEN that was not answered in time. Returns whether this makes the path suspect.
    mutating func missed(now: Instant) -> Bool {
        self.missedInARow += 1
        guard self.missedInARow >= Self.missesForSuspicion, self.unansweredSince == nil else { return false }
        self.unansweredSince = now
        return true
    }

    /// Clears a suspicion that is older than the answered PING, which was sent at `instant`.
    mutating func answeredPing(sentAt instant: Instant) {
        guard let since = self.unansweredSince, instant >= since else { return }
        self.unansweredSince = nil
        self.missedInARow = 0
    }

    /// The session has resumed on a new link.
    mutating func relinked() {
        self.isLinked = true
        self.isHeartbeatLate = false
        self.unansweredSince = nil
        self.missedInARow = 0
    }
}

/// The delay before a hedge: three times the usual latency, clamped to between 50 ms and 1 s.
enum HedgeDelay {
    static let shortest: Duration = .milliseconds(50)
    static let longest: Duration = .seconds(1)

    static func after(_ usual: Duration?, unknown: Duration) -> Duration {
        guard let usual else { return unknown }
        return min(max(usual * 3, Self.shortest), Self.longest)
    }

    /// The weights of RFC 6298.
    static func smoothed(_ old: Duration?, _ sample: Duration) -> Duration { old.map { ($0 * 7 + sample) / 8 } ?? sample }
}
