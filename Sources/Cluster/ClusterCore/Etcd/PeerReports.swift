import Support
import TunnelWire

/// The latest report of each linked peer.
struct PeerReports: Sendable {
    private var entries: [ServerName: (report: EngineReport, expires: Instant, isFresh: Bool)] = [:]

    var isEmpty: Bool { self.entries.isEmpty }

    /// Without those of peers that have fallen silent, which may no longer be what they reported.
    var fresh: [ServerName: EngineReport] { self.entries.compactMapValues { $0.isFresh ? $0.report : nil } }

    var leader: (name: ServerName, term: UInt64)? {
        self.latest { $0.role == .leader }.map { ($0.key, $0.value.position.ballot.term) }
    }

    /// An era never goes back, so an old report will do.
    func era(of name: ServerName) -> Era { self.entries[name]?.report.position.era ?? .first }

    /// The peer with the latest state, if that supersedes the one at `position`.
    func ahead(of position: StatePosition) -> (name: ServerName, position: StatePosition)? {
        self.latest { $0.position.supersedes(position) }.map { ($0.key, $0.value.position) }
    }

    private func latest(where isIncluded: (EngineReport) -> Bool) -> (key: ServerName, value: EngineReport)? {
        self.fresh.filter { isIncluded($0.value) }.max { ($0.value.position, $0.key) < ($1.value.position, $1.key) }
    }

    mutating func set(_ report: EngineReport, of name: ServerName, expires: Instant) {
        self.entries[name] = (report, expires, true)
    }

    mutating func remove(_ name: ServerName) { self.entries[name] = nil }

    mutating func expire(now: Instant) {
        for (name, entry) in self.entries where entry.expires <= now { self.entries[name]?.isFresh = false }
    }
}

/// When a server reports to its peers, and fetches their state.
struct ReportSchedule: Sendable {
    var nextAt: Instant
    var lastSent: EngineReport?
    /// Where a peer was at the previous report. Its state is fetched only if etcd has not delivered it since.
    var awaited: StatePosition?
}
