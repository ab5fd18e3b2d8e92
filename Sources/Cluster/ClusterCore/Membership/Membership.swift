import ClusterAPI
import Support
import TunnelWire

/// Cluster membership and failure detection on one server: SWIM with the Lifeguard extensions.
///
/// `alive(n) < suspect(n) < alive(n+1)`, and `dead(n)` beats both at n: see `MemberRecord`. Members are probed in turn, directly
/// and indirectly. One that does not answer is suspected, and declared dead unless it refutes in time. A broken link followed by
/// a refused dial shortens this. Sans-IO: it takes an event and the time, and returns actions.
package struct Membership: Sendable {
    let configuration: MembershipConfiguration
    /// This server's own record.
    var me: MemberRecord
    /// The other members.
    var records: [ServerName: MemberRecord] = [:]
    /// The keys of `records`, sorted.
    var names: [ServerName] = []
    /// The peers with a control link.
    var links: Set<ServerName> = []
    /// The linked peers that have sent their member table on the current link.
    var synced: Set<ServerName> = []

    var detections: [ServerName: FailureDetection] = [:]
    var pendingProbes: [IndirectProbe] = []
    var broadcasts = BroadcastQueue()
    var health = LocalHealth()
    /// The members still to probe in this round: taken from the end, reshuffled when empty.
    var round: [ServerName] = []
    var nextTick: Instant
    var nextSync: Instant
    var lastSequence: UInt64 = 0
    /// The round-robin position; its start differs between servers.
    var turn: Int
    /// A probe failed and no helper sent a nack in time.
    var hasMissedNacks = false
    /// A member's state has changed, so the suspicion deadlines must be recomputed.
    var mustMeasure = false
    /// The actions of the current event.
    var actions: [MembershipAction] = []

    /// - Parameter incarnation: if an earlier run has used its generation, the peers make this one raise it.
    package init(
        own name: ServerName, addresses: [PeerAddress], id: WireID, instance: WireID, incarnation: Incarnation,
        configuration: MembershipConfiguration = MembershipConfiguration(), now: Instant
    ) {
        self.configuration = configuration
        self.me = MemberRecord(name: name, addresses: addresses, id: id, instance: instance, incarnation: incarnation)
        self.nextTick = now + configuration.probeInterval
        self.nextSync = now + configuration.syncInterval
        self.turn = Int(instance.low % 1_021)
    }

    package var own: Incarnation { self.me.incarnation }

    /// All members by name, this server and the dead that are remembered included.
    package var members: [MemberView] {
        var views = self.names.compactMap { self.records[$0]?.view }
        let place = views.firstIndex { self.me.name < $0.name } ?? views.endIndex
        views.insert(self.me.view, at: place)
        return views
    }

    /// Nil for an unknown name.
    package func state(of name: ServerName) -> MemberView.State? {
        name == self.me.name ? self.me.state : self.records[name]?.state
    }

    /// Whether the peer has sent its member table on the current link.
    package func hasSynced(with name: ServerName) -> Bool { self.synced.contains(name) }

    /// When `onTimer` is due; nil after `leave`.
    package var deadline: Instant? {
        guard self.me.state != .left else { return nil }
        var deadline: Instant? = self.nextTick
        for detection in self.detections.values { deadline = Instant.earlier(deadline, detection.deadline) }
        for indirectProbe in self.pendingProbes { deadline = Instant.earlier(deadline, indirectProbe.deadline) }
        return deadline
    }

    // MARK: Events

    package mutating func onTimer(now: Instant, rng: inout some RandomNumberGenerator) -> [MembershipAction] {
        guard self.begin(now) else { return [] }
        self.expireIndirectProbes(now)
        for name in self.detections.keys.sorted() { self.handleDeadlines(name, now) }
        if now >= self.nextTick { self.tick(now, &rng) }
        return self.end(now)
    }

    /// Handles a message from a peer's control link.
    package mutating func received(
        _ message: MembershipMessage, from name: ServerName, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [MembershipAction] {
        guard name != self.me.name else { return [] }
        guard self.begin(now) else { return self.answerAfterLeaving(message, from: name, now) }
        for update in message.updates { self.hear(update, from: name, now) }
        self.heardFrom(of: name, now)
        self.answer(message, from: name, now)
        return self.end(now)
    }

    /// The first control link with a peer is up.
    package mutating func linked(
        _ peer: PeerIdentity, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [MembershipAction] {
        guard peer.name != self.me.name, self.begin(now) else { return [] }
        self.links.insert(peer.name)
        self.heardFrom(of: peer.name, now)
        self.sendTable(to: peer.name, wantsAnswer: false, now)
        return self.end(now)
    }

    /// The last control link with a peer is gone.
    package mutating func unlinked(
        _ name: ServerName, _ ending: LinkEnding, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [MembershipAction] {
        self.links.remove(name)
        self.synced.remove(name)
        guard self.begin(now) else { return [] }
        self.failIndirectProbes(to: name, now)
        if self.isInQuestion(name, now) {
            switch ending {
            case .announced: break
            case .broken: self.startCrashCheck(of: name, now)
            case .silent: self.failed(name, now)
            }
        }
        return self.end(now)
    }

    /// A dial to a member's address was refused.
    package mutating func dialRefused(
        _ name: ServerName, now: Instant, rng: inout some RandomNumberGenerator
    ) -> [MembershipAction] {
        guard self.begin(now) else { return [] }
        // A linked member is alive, even if its address refuses connections.
        if self.isInQuestion(name, now), !self.links.contains(name) {
            if self.detections[name]?.crashCheck == nil {
                self.startCrashCheck(of: name, now)
            } else {
                self.detections[name]?.crashCheck?.isRefused = true
                self.evaluateCrashCheck(of: name, now)
            }
        }
        return self.end(now)
    }

    /// Tells all peers that this server is leaving, and stops probing.
    package mutating func leave(now: Instant) -> [MembershipAction] {
        guard self.begin(now) else { return [] }
        self.me.state = .left
        self.me.until = now + self.configuration.memory
        self.detections = [:]
        self.pendingProbes = []
        return self.tellAll(now)
    }

    /// Announces a restart; peers do not suspect this server before `until`.
    package mutating func restarting(until: Instant, now: Instant) -> [MembershipAction] {
        guard self.begin(now) else { return [] }
        self.me.state = .restarting
        self.me.until = until
        self.me.incarnation.counter += 1
        return self.tellAll(now)
    }

    // MARK: Around each event

    /// False after `leave`.
    private mutating func begin(_ now: Instant) -> Bool {
        guard self.me.state != .left else { return false }
        self.noticeLateness(now)
        return true
    }

    private mutating func end(_ now: Instant) -> [MembershipAction] {
        if self.mustMeasure { self.measureSuspicions(now) }
        if self.hasMissedNacks { self.worsenHealth(now) }
        self.hasMissedNacks = false
        self.mustMeasure = false
        defer { self.actions = [] }
        return self.actions
    }

    /// Sends this server's record to every linked peer, because it will not be there to retransmit it.
    private mutating func tellAll(_ now: Instant) -> [MembershipAction] {
        self.actions.append(.changed(self.me.view))
        for name in self.links.sorted() { self.send(.gossip(updates: [self.me.update(now: now)]), to: name) }
        return self.end(now)
    }

    private mutating func answerAfterLeaving(
        _ message: MembershipMessage, from name: ServerName, _ now: Instant
    ) -> [MembershipAction] {
        guard case .ping(let sequence, _) = message else { return [] }
        return [.send(.ack(sequence: sequence, updates: [self.me.update(now: now)]), to: name)]
    }

    mutating func worsenHealth(_ now: Instant) {
        self.health.worsen(now: now, spacing: self.configuration.probeInterval, limit: self.configuration.healthLimit)
    }

    var multiplier: Int { self.health.multiplier(limit: self.configuration.healthLimit) }
}
