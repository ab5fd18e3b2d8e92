import ClusterCore
import NIOCore
import Support
import TunnelWire

/// A request to one endpoint.
enum EtcdCall: Equatable, Sendable {
    /// Renews the lease, if there is one, and then reads the head and leader keys, which needs etcd's quorum.
    case check(lease: Int64?)
    /// Reads all keys.
    case list
    case grantLease(seconds: Int64)
    case revokeLease(Int64)
    /// Makes the changes if the head and leader keys are still at these revisions.
    case transaction(if: KeyRevisions, [KeyChange])
}

enum EtcdReply: Equatable, Sendable {
    /// - Parameter leaseSeconds: 0 if the lease has expired, or there is none.
    case checked(KeyRevisions, leaseSeconds: Int64)
    case listed([KeyChange], revision: Int64)
    /// - Parameter wallClock: in milliseconds since 1970.
    case granted(lease: Int64, seconds: Int64, wallClock: UInt64)
    case revoked
    /// A transaction was applied or rejected. The watch shows which.
    case transacted
}

/// Keeps a mirror of the prefix, and works towards a goal with one call at a time. Sans-IO.
///
/// Every failure has the same remedy: go to the next endpoint, list all keys, and watch from there. That covers a compacted
/// revision, a lost member and a restored snapshot, whose revisions start again from an earlier number.
struct EtcdSession: Sendable {
    /// ```
    /// checking → listing → watching
    ///     ↑_________|_________|
    /// ```
    private enum Phase: Equatable {
        /// Finds out with a short timeout whether the endpoint works; listing may take long.
        case checking
        case listing
        case watching(after: Int64)
    }

    private struct Lease {
        var id: Int64
        var until: Instant
        var grantedAt: UInt64
        /// Whether the lease is no longer wanted, and only has to be revoked.
        var isGivenUp = false
    }

    /// etcd's default `--max-txn-ops` is 128.
    static let changesPerTransaction = 100

    private let name: ServerName
    private let endpoints: [String]
    private let timing: EtcdTiming
    private var goal: EtcdGoal?
    private var phase = Phase.checking
    private var endpointIndex = 0
    /// Kept after a failure, until the next list replaces it.
    private var mirror: EtcdMirror?
    private var lease: Lease?
    private var inFlight: (call: EtcdCall, sentAt: Instant, round: UInt64)?
    private var checkAt = Instant.distantPast
    private var checkedRound: UInt64 = 0
    private var confirmedRound: UInt64 = 0
    /// The mirror's revision when the last transaction was sent. The next one waits until the mirror shows its effect.
    private var transactedAt: Int64?
    /// Since when the checks have disagreed with the mirror at this revision.
    private var laggedAt: (revision: Int64, since: Instant)?
    /// The number of failures since everything last worked.
    private var failures = 0
    private var reasons: [String: String] = [:]

    /// - Parameter endpoints: at least one.
    init(name: ServerName, endpoints: [String], timing: EtcdTiming) {
        self.name = name
        self.endpoints = endpoints
        self.timing = timing
    }

    // MARK: Reading

    var endpoint: String { self.endpoints[self.endpointIndex] }

    /// The revision after which the prefix is to be watched; nil for no watch.
    var watchedRevision: Int64? {
        if case .watching(let revision) = self.phase { revision } else { nil }
    }

    var hasLease: Bool { self.lease != nil }

    /// When `nextCall` is due, unless something happens before.
    var deadline: Instant? { self.inFlight == nil && (self.goal != nil || self.hasLease) ? self.checkAt : nil }

    var view: EtcdView {
        var view = EtcdView()
        view.contents = self.mirror?.contents
        view.confirmedRound = self.confirmedRound
        view.endpoint = self.watchedRevision == nil ? nil : self.endpoint
        if let lease = self.lease, let mirror = self.mirror, self.holdsLeaderKey {
            view.lease = EtcdView.Lease(
                revision: UInt64(clamping: mirror.revisions.leader), until: lease.until, grantedAt: lease.grantedAt)
        }
        if self.failures > self.endpoints.count {
            let reasons = self.endpoints.compactMap { endpoint in self.reasons[endpoint].map { "\(endpoint): \($0)" } }
            view.problem = "etcd is unavailable (\(reasons.joined(separator: "; ")))"
        }
        return view
    }

    private var holdsLeaderKey: Bool { self.lease.map { !$0.isGivenUp && $0.id == self.mirror?.leaderLease } ?? false }

    // MARK: Calls

    mutating func pursue(_ goal: EtcdGoal?) {
        self.goal = goal
        let wantsLease: Bool = goal?.wantsLease ?? false
        if !wantsLease { self.lease?.isGivenUp = true }
    }

    /// The call to send to `endpoint` now. Its outcome goes to `received` or `failed`.
    mutating func nextCall(now: Instant) -> EtcdCall? {
        guard self.inFlight == nil else { return nil }
        let wantsLease: Bool = self.goal?.wantsLease ?? false
        if let lease = self.lease, now >= lease.until || !wantsLease { self.lease?.isGivenUp = true }
        guard self.goal != nil || self.hasLease else {
            self = EtcdSession(name: self.name, endpoints: self.endpoints, timing: self.timing)
            return nil
        }
        guard let call = self.choose(now) else { return nil }
        if case .transaction = call { self.transactedAt = self.mirror?.revision }
        self.inFlight = (call, now, self.goal?.round ?? 0)
        return call
    }

    private func choose(_ now: Instant) -> EtcdCall? {
        let check = EtcdCall.check(lease: self.lease.flatMap { $0.isGivenUp ? nil : $0.id })
        if now >= self.checkAt { return check }
        switch self.phase {
        case .checking: return nil
        case .listing: return .list
        case .watching:
            if self.transactedAt != self.mirror?.revision, let call = self.change { return call }
            return self.holdsLeaderKey && self.goal?.round ?? 0 > self.checkedRound ? check : nil
        }
    }

    /// The next step towards the goal.
    private var change: EtcdCall? {
        if let lease = self.lease, lease.isGivenUp { return .revokeLease(lease.id) }
        guard let goal = self.goal, let mirror = self.mirror else { return nil }
        if self.holdsLeaderKey { return goal.write.flatMap { Self.transaction(for: $0, mirror) } }
        guard mirror.leaderLease == nil else { return nil }
        if let claim = goal.claim, claim != mirror.contents.head {
            return .transaction(if: mirror.revisions, [HeadValue(incomplete: claim.cluster, at: claim.position).change])
        }
        guard goal.wantsLease else { return nil }
        guard let lease = self.lease else { return .grantLease(seconds: Int64(self.timing.lease.inSeconds.rounded(.up))) }
        return .transaction(
            if: mirror.revisions, [KeyChange(key: .leader, value: ByteBuffer(string: self.name), lease: lease.id)])
    }

    /// A write that needs several transactions marks the head as incomplete until the last one.
    private static func transaction(for write: EtcdGoal.Write, _ mirror: EtcdMirror) -> EtcdCall? {
        if let head = mirror.contents.head, head.isComplete, head.position == write.position { return nil }
        let changes = write.state.keyChanges(since: mirror.entries, limit: Self.changesPerTransaction + 1)
        let head =
            changes.count > Self.changesPerTransaction
            ? HeadValue(incomplete: write.state.cluster, at: write.base) : HeadValue(write.state, at: write.ballot)
        return .transaction(if: mirror.revisions, changes.prefix(Self.changesPerTransaction) + [head.change])
    }

    // MARK: Outcomes

    mutating func received(_ reply: EtcdReply, now: Instant) {
        guard let (call, sentAt, round) = self.inFlight else { return }
        self.inFlight = nil
        switch reply {
        case .checked(let revisions, let seconds):
            if call != .check(lease: nil) { self.renew(for: seconds, from: sentAt, now) }
            self.checked(revisions, round: round, now)
        case .listed(let keys, let revision):
            let mirror = EtcdMirror(keys, revision: revision)
            guard !mirror.isUnreadable else {
                self.failed(Self.unreadable, now: now)
                return
            }
            self.mirror = mirror
            self.phase = .watching(after: revision)
        case .granted(let id, let seconds, let wallClock):
            self.lease = Lease(id: id, until: Self.end(ofLease: seconds, from: sentAt), grantedAt: wallClock)
        case .revoked: self.lease = nil
        case .transacted: self.recovered()
        }
    }

    /// Counted from before etcd started its own clock, and shortened to tolerate clocks that run at different rates.
    private static func end(ofLease seconds: Int64, from start: Instant) -> Instant {
        start + .seconds(min(max(seconds, 0), 3_600)) * 8 / 10
    }

    private mutating func renew(for seconds: Int64, from start: Instant, _ now: Instant) {
        // A leader that has stepped down does not resume its term.
        guard let lease = self.lease, seconds > 0, now < lease.until else {
            self.lease?.isGivenUp = true
            return
        }
        self.lease?.until = Self.end(ofLease: seconds, from: start)
    }

    private mutating func checked(_ revisions: KeyRevisions, round: UInt64, _ now: Instant) {
        self.checkAt = now + (self.hasLease ? self.timing.interval : self.timing.unit)
        self.checkedRound = round
        guard case .watching = self.phase, let mirror = self.mirror else {
            self.phase = .listing
            return
        }
        if self.holdsLeaderKey, revisions.leader == mirror.revisions.leader { self.confirmedRound = round }
        guard revisions == mirror.revisions else {
            self.lagged(mirror.revision, now)
            return
        }
        self.laggedAt = nil
        self.transactedAt = nil
        // Reads may work while writes are refused, for example when etcd is out of space.
        if self.change == nil { self.recovered() }
    }

    /// A watch can go silent without ending, so one that stays behind is replaced.
    private mutating func lagged(_ revision: Int64, _ now: Instant) {
        guard let lag = self.laggedAt, lag.revision == revision else {
            self.laggedAt = (revision, now)
            return
        }
        if now >= lag.since + self.timing.unit { self.failed("the watch has stalled", now: now) }
    }

    private mutating func recovered() {
        self.failures = 0
        self.reasons = [:]
    }

    /// The watch has delivered the changes of whole revisions.
    mutating func watched(_ changes: [KeyChange], now: Instant) {
        self.mirror?.apply(changes)
        guard let mirror = self.mirror, mirror.isUnreadable else { return }
        self.mirror = nil
        self.failed(Self.unreadable, now: now)
    }

    /// The call or the watch has failed, and the other is abandoned with it. Whether a transaction was applied is unknown until
    /// the next list.
    mutating func failed(_ reason: String, now: Instant) {
        self.reasons[self.endpoint] = reason
        self.failures += 1
        self.endpointIndex = (self.endpointIndex + 1) % self.endpoints.count
        self.checkAt = self.failures > self.endpoints.count ? now + self.timing.interval : now
        self.phase = .checking
        self.inFlight = nil
        self.laggedAt = nil
        self.transactedAt = nil
        // Revoking is not worth a new connection then: the lease expires by itself.
        if self.goal == nil { self.lease = nil }
    }

    private static let unreadable = "the key head under the prefix was written by another program or a later version"
}
