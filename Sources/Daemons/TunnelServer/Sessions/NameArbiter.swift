import ClusterAPI
import Support
import TunnelWire

/// Decides which session on this server holds a client name, and with it the name's ports and routes. Sans-IO.
///
/// Several installations use one name during a rolling update, or by mistake. The first holds the name and the others are
/// backups. A backup never displaces a holder that responds, so two machines with one name do not take turns.
struct NameArbiter {
    struct Session {
        var installation: WireID
        /// When it got the name, in milliseconds since 1970; nil for a backup.
        var heldSince: UInt64?
        var isResponsive = true
        /// Whether the client has sent GOAWAY.
        var isDraining = false

        fileprivate var canServe: Bool { self.isResponsive && !self.isDraining }
    }

    /// How long a holder may be unresponsive while a backup is waiting. Long enough to resume a session, and shorter than the
    /// time for which a mapped port holds new connections.
    static let takeoverDelay = Duration.seconds(3)
    /// Other servers repeat a challenge every second.
    private static let challengeLifetime = Duration.milliseconds(2_500)

    private var challengedUntil: Instant?
    private var takeoverAt: Instant?
    private var pausedUntil: Instant?

    /// Whether the decision can change with time alone.
    var isTiming: Bool { self.challengedUntil != nil || self.takeoverAt != nil }

    /// A backup is waiting on another server.
    mutating func challenged(now: Instant) { self.challengedUntil = now + Self.challengeLifetime }

    /// Promotes no backup for a while: after a handoff, this process has yet to learn of the holders on other servers.
    mutating func pause(now: Instant) { self.pausedUntil = now + Self.takeoverDelay }

    /// The index of the session that holds the name from now on, if any.
    ///
    /// - Parameters:
    ///   - sessions: oldest first. The newest backup is promoted, because a rolling update stops the others next.
    ///   - elsewhere: the name's holders on other servers.
    mutating func holder(among sessions: [Session], elsewhere: [ClientRecord], now: Instant) -> Int? {
        if let until = self.challengedUntil, until <= now { self.challengedUntil = nil }
        if let index = sessions.firstIndex(where: { $0.heldSince != nil }) {
            let holder = sessions[index]
            let isWanted = self.challengedUntil != nil || sessions.contains(where: \.canServe)
            self.takeoverAt = !holder.isResponsive && isWanted ? self.takeoverAt ?? now + Self.takeoverDelay : nil
            let hasTimedOut = self.takeoverAt.map { $0 <= now } ?? false
            if !holder.isDraining, !hasTimedOut, Self.isFirst(holder, elsewhere) { return index }
        }
        self.takeoverAt = nil
        if let until = self.pausedUntil, now < until { return nil }
        return sessions.lastIndex { session in
            session.canServe && elsewhere.allSatisfy { $0.installation == session.installation }
        }
    }

    /// Whether a client has restarted since this instance, and is linked to another server.
    static func isSuperseded(installation: WireID, instance: WireID, by elsewhere: [ClientRecord]) -> Bool {
        elsewhere.contains { $0.installation == installation && $0.instance != instance }
    }

    /// Two servers can give a name to different installations, at the same moment or during a partition. Every server then
    /// sides with the installation that got it first.
    private static func isFirst(_ holder: Session, _ elsewhere: [ClientRecord]) -> Bool {
        let claims = elsewhere.map { ($0.since, $0.installation) } + [(holder.heldSince ?? .max, holder.installation)]
        return claims.min { ($0.0, $0.1.high, $0.1.low) < ($1.0, $1.1.high, $1.1.low) }?.1 == holder.installation
    }
}
