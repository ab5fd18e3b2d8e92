import Support
import TunnelWire

/// This server's unanswered requests to the leader. They are retried across leader changes.
struct PendingRequests: Sendable {
    private struct Entry: Sendable {
        var request: LeaderRequest
        /// The term in which it was last asked, and when it is asked again.
        var askedIn: UInt64?
        var again: Instant
    }

    private var entries: [UInt64: Entry] = [:]

    static let retryInterval = Duration.milliseconds(500)

    var deadline: Instant? { self.entries.values.map(\.again).min() }

    mutating func add(_ id: UInt64, _ request: LeaderRequest, _ now: Instant) {
        self.entries[id] = Entry(request: request, askedIn: nil, again: now)
    }

    /// False when it was not there: answered already, or withdrawn.
    @discardableResult
    mutating func remove(_ id: UInt64) -> Bool { self.entries.removeValue(forKey: id) != nil }

    /// There is no leader: reschedules the requests that are due.
    mutating func postpone(_ now: Instant) {
        for (id, entry) in self.entries where entry.again <= now { self.entries[id]?.again = now + Self.retryInterval }
    }

    /// The requests to send to the leader of `term`, oldest first: those not yet sent in this term, and those that timed out.
    mutating func due(leader: ServerName, term: UInt64, now: Instant) -> [(UInt64, LeaderRequest)] {
        let due = self.entries.filter { $0.value.again <= now || $0.value.askedIn != term }.keys.sorted()
        for id in due {
            self.entries[id]?.askedIn = term
            self.entries[id]?.again = now + Self.retryInterval
        }
        return due.compactMap { id in self.entries[id].map { (id, $0.request) } }
    }
}
