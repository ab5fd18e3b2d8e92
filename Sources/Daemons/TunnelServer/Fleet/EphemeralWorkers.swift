import ClusterAPI
import ClusterRecords
import Identity
import Support

/// Decides when an ephemeral worker has been offline long enough to be revoked. Sans-IO.
///
/// Time counts only while this server would have seen the worker, and is measured on the monotonic clock. After any doubt the
/// count starts again: a late revocation costs little, and a wrong one strands a machine.
struct EphemeralWorkers {
    enum Presence {
        case online
        /// Its connections were closed or reset, or it has not been seen.
        case disconnected
        case timedOut
    }

    private struct Entry {
        var record: MachineRecord
        /// Whether it has been online since the last doubt.
        var wasSeen: Bool = false
        var offlineSince: Instant?
    }

    /// The least time for a worker that was not seen leaving. It may be starting, or in its backoff after an outage.
    static let gracePeriod: Duration = .seconds(60)

    private var entries: [String: Entry] = [:]
    private var observedAt: Instant?

    mutating func apply(_ changes: RecordChanges) {
        for (key, value) in changes {
            guard let name = RecordKind.worker.name(in: key) else { continue }
            self.entries[name] = MachineRecord(value).flatMap { $0.ephemeralSeconds == nil ? nil : Entry(record: $0) }
        }
    }

    /// Returns the workers to revoke.
    /// - Parameters:
    ///   - isComplete: this server admits clients, and knows the sessions of all others.
    ///   - isAnyOnline: of all clients. If none is, silence may mean that the servers cannot be reached.
    ///   - longestGap: between two calls. After a longer one, this process was paused.
    mutating func observe(
        isComplete: Bool, isAnyOnline: Bool, longestGap: Duration, now: Instant, presence: (String) -> Presence
    ) -> [String: AuthenticationKey] {
        let isContinuous: Bool = exchange(&self.observedAt, with: now).map { now - $0 <= longestGap } ?? true
        var expired: [String: AuthenticationKey] = [:]
        for (name, var entry) in self.entries {
            let presence: Presence = presence(name)
            if !isComplete || !isContinuous || !(isAnyOnline || entry.wasSeen && presence == .disconnected) {
                entry = Entry(record: entry.record)
            } else if presence == .online {
                entry = Entry(record: entry.record, wasSeen: true)
            } else if let since = entry.offlineSince {
                let limit: Duration = .seconds(entry.record.ephemeralSeconds ?? .max)
                if now - since >= max(limit, entry.wasSeen ? .zero : Self.gracePeriod) { expired[name] = entry.record.key }
            } else {
                entry.offlineSince = now
            }
            self.entries[name] = entry
        }
        return expired
    }
}
