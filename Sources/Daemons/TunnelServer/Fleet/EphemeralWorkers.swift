import ClusterAPI
import ClusterRecords
import Identity
import Support

/// Decides when an ephemeral worker has been offline long enough to be revoked. Sans-IO.
///
/// Time counts only while this server would have seen the worker, and is measured on the monotonic clock. After any doubt the
/// count starts again: a late revocation costs little, and a wrong one strands a machine.
struct EphemeralWorkers {
    struct Verdict {
        /// The workers to revoke.
        var expired: [String: AuthenticationKey] = [:]
        /// Offline for their whole duration, whatever the cause. A machine that joins under such a name shows that it is free.
        var overdue: [String: AuthenticationKey] = [:]
        /// Offline, but their time does not count.
        var kept: [String] = []
    }

    private struct Entry {
        var record: MachineRecord
        /// Whether it has been online since the last doubt.
        var wasSeen: Bool = false
        /// Whether the worker closed its connections and stayed away. A later doubt does not reset this.
        var hasEnded: Bool = false
        /// Since when it has been offline; since when other workers were online too; and since when it could have come back.
        var offlineSince: Instant?
        var missedSince: Instant?
        var goneSince: Instant?
        /// When a server last refused it, or ended its session.
        var turnedAwayAt: Instant?

        var duration: Duration { .seconds(self.record.ephemeralSeconds ?? .max) }
    }

    /// The least time for a worker that was not seen leaving. It may be starting, or in its backoff after an outage.
    static let gracePeriod: Duration = .seconds(60)
    /// How long a worker is kept that may be cut off, while others are not. A pool that was powered off looks the same.
    static let longestOutage: Duration = .seconds(7 * 86_400)

    /// Twice the longest time that a refused worker waits before it dials again.
    static let redialTime: Duration = .seconds(30)

    private var entries: [String: Entry] = [:]
    private var observedAt: Instant?

    mutating func apply(_ changes: RecordChanges) {
        for (key, value) in changes {
            guard let name = RecordKind.worker.name(in: key) else { continue }
            self.entries[name] = MachineRecord(value).flatMap { $0.ephemeralSeconds == nil ? nil : Entry(record: $0) }
        }
    }

    /// A worker that a server turns away is running, and offline through no fault of its own.
    mutating func noteTurnedAway(_ names: some Sequence<String>, now: Instant) {
        for name in names { self.entries[name]?.turnedAwayAt = now }
    }

    /// - Parameters:
    ///   - isComplete: this server admits clients, and knows the sessions of all others.
    ///   - longestGap: between two calls. After a longer one, this process was paused.
    ///   - isForbidden: whether the policy keeps a worker out, which may then have stopped dialling.
    ///   - reachability: asked at most once, and only if an ephemeral worker is offline.
    mutating func observe(
        isComplete: Bool, longestGap: Duration, now: Instant, isForbidden: (String) -> Bool = { _ in false },
        sighting: (String) -> Sighting, reachability: () -> Reachability
    ) -> Verdict {
        let isContinuous: Bool = now - (self.observedAt ?? now) <= longestGap
        self.observedAt = now
        var verdict = Verdict()
        var known: Reachability?
        for (name, var entry) in self.entries {
            let sighting: Sighting = sighting(name)
            if sighting.presence == .online {
                entry = Entry(record: entry.record, wasSeen: isComplete && isContinuous)
            } else if isForbidden(name) || entry.turnedAwayAt.map({ now - $0 < Self.redialTime }) ?? false {
                entry = Entry(record: entry.record, turnedAwayAt: entry.turnedAwayAt)
                verdict.kept.append(name)
            } else if isComplete, isContinuous {
                let reachability: Reachability = known ?? reachability()
                known = reachability
                Self.count(&entry, of: name, sighting, reachability, now: now, into: &verdict)
            } else {
                entry = Entry(record: entry.record, hasEnded: entry.hasEnded)
                verdict.kept.append(name)
            }
            self.entries[name] = entry
        }
        return verdict
    }

    private static func count(
        _ entry: inout Entry, of name: String, _ sighting: Sighting, _ reachability: Reachability, now: Instant,
        into verdict: inout Verdict
    ) {
        func hasPassed(_ span: Duration, since start: Instant?) -> Bool { start.map { now - $0 >= span } ?? false }
        let hasClosed: Bool = sighting.presence == .disconnected && (entry.wasSeen || entry.hasEnded)
        let isGone: Bool = hasClosed || reachability.isPathUp(from: name, sighting)
        entry.offlineSince = entry.offlineSince ?? now
        entry.missedSince = reachability.isAnyOnline ? entry.missedSince ?? now : nil
        entry.goneSince = isGone ? entry.goneSince ?? now : nil
        entry.wasSeen = entry.wasSeen && isGone
        entry.hasEnded = hasClosed && (entry.hasEnded || hasPassed(Self.gracePeriod, since: entry.offlineSince))
        if hasPassed(entry.duration, since: entry.offlineSince) { verdict.overdue[name] = entry.record.key }
        if hasPassed(max(entry.duration, entry.wasSeen ? .zero : Self.gracePeriod), since: entry.goneSince)
            || hasPassed(max(entry.duration, Self.longestOutage), since: entry.missedSince)
        {
            verdict.expired[name] = entry.record.key
        } else if !isGone {
            verdict.kept.append(name)
        }
    }
}
