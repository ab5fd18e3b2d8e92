import ClusterAPI
import Support
import TunnelWire

/// The counterpart of `Election` for the etcd engine. etcd's leader key decides who leads; this decides when to ask for the key.
struct EtcdElection: Sendable {
    let timing: EtcdTiming
    /// Nil while no etcd is configured.
    var view: EtcdView?
    var reports = PeerReports()
    /// The highest term that this server has seen, in a state or in a report.
    var highestTerm: UInt64 = 0
    /// The number of the latest request to confirm the lease.
    var round: UInt64 = 0
    private let startedAt: Instant
    /// After giving up the key, a server leaves it to the others for a moment.
    private var pause: (until: Instant, successor: ServerName?)?

    init(timing: EtcdTiming, now: Instant) {
        self.timing = timing
        self.startedAt = now
    }

    var successor: ServerName? { self.pause?.successor }

    var lease: EtcdView.Lease? { self.view?.lease }

    /// The term of a leader: the revision of its key. Revisions go back when a snapshot is restored, and know nothing of Raft's
    /// terms, so the term is raised above all earlier ones where necessary.
    func term(for lease: EtcdView.Lease) -> UInt64 {
        max(lease.revision, self.highestTerm + 1, (self.view?.contents?.head?.position.ballot.term ?? 0) + 1)
    }

    /// Whether the peers give this server no reason to stand back.
    ///
    /// After a snapshot is restored only the servers have the latest state, and a leader with an older one would overwrite it.
    /// - Parameter servers: the other servers that may have a copy.
    func mayCampaign(as name: ServerName, at position: StatePosition, servers: [ServerName], now: Instant) -> Bool {
        let reports = self.reports.fresh
        guard now >= self.startedAt + self.timing.reportLifetime || servers.allSatisfy({ reports[$0] != nil }) else {
            return false
        }
        return self.pause == nil && self.reports.ahead(of: position) == nil
            && reports.values.allSatisfy { $0.role == .follower || $0.role == .yielding(to: name) }
    }

    mutating func resign(to successor: ServerName?, now: Instant) {
        self.view?.lease = nil
        self.pause = (now + (successor == nil ? self.timing.interval : self.timing.requestTimeout), successor)
    }

    mutating func expire(now: Instant) {
        self.reports.expire(now: now)
        if let lease = self.lease, lease.until <= now { self.view?.lease = nil }
        if let pause = self.pause, pause.until <= now { self.pause = nil }
    }
}
