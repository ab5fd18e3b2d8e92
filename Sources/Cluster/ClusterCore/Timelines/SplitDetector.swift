import ClusterAPI
import Support
import TunnelWire

/// A running server of the same cluster whose state this one does not take, or that does not take this one's.
package struct Rival: Equatable, Sendable {
    package var name: ServerName
    package var installation: WireID
    /// Nil if it has only dialled this server, and was refused.
    package var host: String?
    /// Nil if it has another cluster secret. Nothing about it is authenticated then.
    package var report: TimelineReport?

    package init(name: ServerName, installation: WireID, host: String?, report: TimelineReport? = nil) {
        self.name = name
        self.installation = installation
        self.host = host
        self.report = report
    }
}

/// Decides what a server does when a restore or a reverted snapshot has split its cluster. Sans-IO.
///
/// Neither side takes the other's state. A restored controller that no other has joined stops taking changes, and any other
/// side goes on. Both tell the operator, who chooses.
package struct SplitDetector: Sendable {
    package enum Stance: Equatable, Sendable {
        case active
        /// See `Suspension.listening`.
        case listening
        /// The server accepts no changes to the cluster's state.
        case standingBack
    }

    private struct Meeting {
        var rival: Rival
        var time: Instant
    }

    /// A server dials a missing peer within two seconds of its last attempt, which takes up to two more.
    package static let listeningTime: Duration = .seconds(5)
    /// A rival that has not been heard for this long counts as stopped.
    package static let memory: Duration = .seconds(10)
    /// Anybody can claim to be a rival, so those without a report are limited.
    private static let unverifiedLimit: Int = 16

    private var meetings: [WireID: Meeting] = [:]
    private var listensSince: Instant?

    package init() {}

    /// The server's port has opened.
    package mutating func start(now: Instant) { self.listensSince = now }

    /// - Parameter isSurvivor: the rival is to follow this server's restore.
    package mutating func meet(_ rival: Rival, isSurvivor: Bool, now: Instant) {
        // The operator has agreed on the understanding that it has no leader.
        let isFollowing: Bool = rival.report.map { !$0.hasLeader && $0.refused.isEmpty } ?? true
        if isSurvivor, isFollowing {
            self.meetings[rival.installation] = nil
            return
        }
        self.meetings = self.meetings.filter { now - $0.value.time < Self.memory }
        let known: Rival? = self.meetings[rival.installation]?.rival
        if rival.report == nil {
            guard known?.report == nil, known != nil || self.meetings.count < Self.unverifiedLimit else { return }
        }
        var meeting = Meeting(rival: rival, time: now)
        meeting.rival.host = rival.host ?? known?.host
        self.meetings[rival.installation] = meeting
    }

    private func recent(now: Instant) -> [Rival] { self.meetings.values.filter { now - $0.time < Self.memory }.map(\.rival) }

    /// Whether another part of the cluster has removed this server.
    package func isRemoved(_ own: TimelineReport, now: Instant) -> Bool {
        self.recent(now: now).compactMap(\.report).contains { $0.cluster == own.cluster && $0.removed.contains(own.voter) }
    }

    /// A controller that this side has removed is none.
    package func rivals(of own: TimelineReport, now: Instant) -> [Rival] {
        let rivals: [Rival] = self.recent(now: now).filter { rival in
            guard !own.removed.contains(rival.report?.voter ?? rival.installation) else { return false }
            // A stranger who dials must not be able to raise an alarm in a cluster that works.
            return rival.report?.isApart(from: own) ?? (rival.host != nil || own.isUntouched)
        }
        return rivals.sorted { ($0.name, $0.host ?? "") < ($1.name, $1.host ?? "") }
    }

    package func stance(of own: TimelineReport, among rivals: [Rival], now: Instant) -> Stance {
        guard own.isLoneRestore else { return .active }
        if own.isUntouched, now - (self.listensSince ?? now) < Self.listeningTime { return .listening }
        return rivals.contains { Self.standsBack(own, for: $0.report) } ? .standingBack : .active
    }

    private static func standsBack(_ own: TimelineReport, for other: TimelineReport?) -> Bool {
        guard let other else { return own.isUntouched }
        guard other.timeline?.id != own.timeline?.id else { return false }
        if other.isUntouched { return own.isUntouched && Self.precedes(other, own) }
        // Two copies that have both led stand back for each other, and so have no leader.
        return own.isUntouched || other.hasLeader || other.isLoneRestore
    }

    /// Of the restores that start together, one goes ahead: preferably one that the workers will find.
    private static func precedes(_ one: TimelineReport, _ other: TimelineReport) -> Bool {
        guard let one = one.timeline, let other = other.timeline else { return false }
        guard one.isAtOwnAddress == other.isAtOwnAddress else { return one.isAtOwnAddress }
        return (one.id.high, one.id.low) < (other.id.high, other.id.low)
    }
}
