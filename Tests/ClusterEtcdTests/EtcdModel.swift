import Support

@testable import ClusterEtcd

/// What etcd's API promises for one prefix, for testing the state machines on a simulated clock. The integration tests run the
/// real etcd.
struct EtcdModel {
    private(set) var revision: Int64 = 1
    private(set) var keys: [EtcdKey: KeyChange] = [:]
    private var history: [KeyChange] = []
    private var leases: [Int64: (seconds: Int64, until: Instant)] = [:]
    private var lastLease: Int64 = 0
    private(set) var largestTransaction = 0

    private var revisions: KeyRevisions { self.keys.values.reduce(into: KeyRevisions()) { $0.apply($1) } }

    func changes(after revision: Int64) -> [KeyChange] {
        revision < self.revision ? self.history.filter { $0.revision > revision } : []
    }

    /// Nil for an error.
    mutating func perform(_ call: EtcdCall, now: Instant) -> EtcdReply? {
        switch call {
        case .check(let id):
            guard let id, let lease = self.leases[id] else { return .checked(self.revisions, leaseSeconds: 0) }
            self.leases[id]?.until = now + .seconds(lease.seconds)
            return .checked(self.revisions, leaseSeconds: lease.seconds)
        case .list: return .listed(Array(self.keys.values), revision: self.revision)
        case .grantLease(let seconds):
            self.lastLease += 1
            self.leases[self.lastLease] = (seconds, now + .seconds(seconds))
            return .granted(lease: self.lastLease, seconds: seconds, wallClock: 1_000_000 + UInt64(now.nanoseconds / 1_000_000))
        case .revokeLease(let id):
            self.revoke(id)
            return .revoked
        case .transaction(let expected, let changes):
            guard changes.allSatisfy({ $0.lease == 0 || self.leases[$0.lease] != nil }) else { return nil }
            self.largestTransaction = max(self.largestTransaction, changes.count)
            if expected == self.revisions { self.apply(changes) }
            return .transacted
        }
    }

    mutating func apply(_ changes: [KeyChange]) {
        guard !changes.isEmpty else { return }
        self.revision += 1
        for var change in changes {
            change.revision = self.revision
            self.keys[change.key] = change.value == nil ? nil : change
            self.history.append(change)
        }
    }

    mutating func expireLeases(now: Instant) {
        for (id, lease) in self.leases where lease.until <= now { self.revoke(id) }
    }

    private mutating func revoke(_ id: Int64) {
        self.leases[id] = nil
        self.apply(self.keys.values.filter { $0.lease == id }.map { KeyChange(key: $0.key) })
    }

    /// Lease ids are random in etcd, so they do not repeat after a restore.
    mutating func restore(_ snapshot: EtcdModel) {
        let lastLease = self.lastLease
        self = snapshot
        self.lastLease = lastLease
    }
}
