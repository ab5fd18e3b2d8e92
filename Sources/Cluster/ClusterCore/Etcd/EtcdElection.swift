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

    /// The peers that have reported since this server started, or since etcd last failed it.
    private var heard: Set<ServerName> = []
    /// When this leader was last linked with at least half of the servers; nil if it has not been in its term.
    private var connectedAt: Instant?

    init(timing: EtcdTiming, now: Instant) {
        self.timing = timing
        self.startedAt = now
    }

    var successor: ServerName? { self.pause?.successor }

    var lease: EtcdView.Lease? { self.view?.lease }

    /// The term of a leader: the revision of its key. Revisions go back when a snapshot is restored, and know nothing of Raft's
    /// terms, so the term is raised above all earlier ones where necessary.
    ///
    /// If etcd was restored while this server was not watching, only the other servers know the latest term. When one of them
    /// cannot be asked, the time of day serves as a term that is higher than any it can have.
    /// - Parameter servers: the other servers.
    func term(for lease: EtcdView.Lease, servers: [ServerName]) -> UInt64 {
        let known = max(self.highestTerm, self.view?.contents?.head?.position.ballot.term ?? 0)
        return max(lease.revision, known + 1, self.heard.isSuperset(of: servers) ? 0 : lease.grantedAt)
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

    /// Whether a leader should let the others try: it can keep its lease while it is cut off from them, but they could not ask
    /// it for anything. If they are down instead, it is elected again and then stays.
    mutating func isIsolated(isInMinority: Bool, now: Instant) -> Bool {
        if !isInMinority { self.connectedAt = now }
        return self.connectedAt.map { now >= $0 + self.timing.reportLifetime } ?? false
    }

    mutating func resign(to successor: ServerName?, now: Instant) {
        self.view?.lease = nil
        self.connectedAt = nil
        self.pause = (now + self.timing.requestTimeout, successor)
    }

    mutating func expire(now: Instant) {
        self.reports.expire(now: now)
        if self.view?.problem != nil { self.heard = [] }
        self.heard.formUnion(self.reports.fresh.keys)
        if let lease = self.lease, lease.until <= now { self.view?.lease = nil }
        if let pause = self.pause, pause.until <= now { self.pause = nil }
    }
}
