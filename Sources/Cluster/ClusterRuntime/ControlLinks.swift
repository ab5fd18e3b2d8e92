import ClusterAPI
import ClusterCore
import Logging
import NIOCore
import Support
import TunnelTransport
import TunnelWire

/// The control links of a server with its peers, dialled and accepted. Bound to the event loop of the control plane.
///
/// A pair normally has two links, one dialled by each side. The cluster is told when the first is up and when the last is down.
final class ControlLinks: ControlLinkReceiver, PeerLinkOwner {
    private struct ActiveLink {
        var link: PeerLink
        var since: Instant
        /// Where it was dialled; nil for an accepted one.
        var address: PeerAddress?
        var credential: PeerCredential
        /// Whether the link was dialled with an earlier credential. Such a link is kept only until a new one is up.
        var isOutdated = false
    }

    /// A live upgrade pauses for this long if a peer does not answer.
    private static let closeTimeout: TimeAmount = .milliseconds(20)

    private var closing = ClosingLinks()
    private let eventLoop: any EventLoop
    private let logger: Logger
    private let proof: PeerProof
    var onEvent: ((ClusterEvent) -> Void)?
    /// The server at an address has rejected this server's credential.
    var onRejection: (ServerName, PeerAddress) -> Void = { _, _ in }
    /// The server at an address says that it has another timeline.
    var onOtherTimeline: (PeerAddress) -> Void = { _ in }
    /// `hasUndialledPeers` has become false.
    var onFirstDials: () -> Void = {}
    private var dials = ControlDials()
    private var active: [ServerName: [ActiveLink]] = [:]
    /// The worst ending among a peer's links, kept until its last link has ended.
    private var endings: [ServerName: LinkEnding] = [:]
    /// The configured addresses whose first dial has not ended; nil until they are configured.
    private var undialled: Set<PeerAddress>?
    private var rng = SystemRandomNumberGenerator()
    private var timer: Scheduled<Void>?
    private var isStopped = false
    private let dialLog = LogOnce<PeerAddress>()
    private let refusalLog = LogOnce<ServerName>()

    init(eventLoop: any EventLoop, proof: PeerProof, logger: Logger) {
        self.eventLoop = eventLoop
        self.proof = proof
        self.logger = logger
    }

    // MARK: Dialling

    func configure(_ addresses: [PeerAddress]) {
        self.undialled = self.undialled?.intersection(addresses) ?? Set(addresses)
        self.change { $0.configure(addresses, now: $1) }
    }

    var hasUndialledPeers: Bool {
        guard let undialled = self.undialled else { return true }
        return !undialled.isEmpty
    }

    /// The configured addresses at which no member has answered yet, with the reason.
    var unanswered: [(address: PeerAddress, problem: String)] { self.dials.unanswered }

    func learn(_ member: MemberView) {
        self.change { dials, now in
            if member.state == .left {
                dials.forget(member.name, now: now)
            } else {
                dials.learn(member.name, member.addresses, now: now)
            }
        }
    }

    /// Stops dialling a member, unless its address is configured.
    func forget(_ name: ServerName) { self.change { $0.forget(name, now: $1) } }

    func dialNow(_ name: ServerName) { self.change { $0.dialNow(name, now: $1) } }

    private func change(_ body: (inout ControlDials, Instant) -> Void) {
        body(&self.dials, BootClock.now)
        self.plan()
    }

    private func plan() {
        self.timer?.cancel()
        guard !self.isStopped, let deadline = self.dials.deadline else { return }
        let wait = max(0, deadline.nanoseconds - BootClock.now.nanoseconds)
        self.timer = self.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(wait)) { [weak self] in self?.dialDue() }
    }

    private func dialDue() {
        guard !self.isStopped else { return }
        for address in self.dials.due(now: BootClock.now) {
            let dialer = self.proof.dialer(on: self.eventLoop)
            var answering: ServerName?
            dialer.control(host: address.host, port: Int(address.port)) { [weak self] hello in
                answering = hello.name
                self?.noteTimeline(of: hello, at: address)
                return self?.rejection(to: hello)
            } completion: { [weak self] result in
                guard let self else { return }
                self.dialed(address, with: dialer.peerCredential, result)
                if case .failure(let error) = result, error.failure == .authentication, let answering {
                    self.onRejection(answering, address)
                }
                if self.undialled?.remove(address) != nil, !self.hasUndialledPeers { self.onFirstDials() }
            }
        }
        self.plan()
    }

    private func noteTimeline(of peer: Hello, at address: PeerAddress) {
        let party: LocalParty = self.proof.party
        if peer.cluster == party.cluster, party.timeline.separates(peer) { self.onOtherTimeline(address) }
    }

    /// One dialled link to each peer is enough.
    private func rejection(to peer: Hello) -> Close? {
        let has = (self.active[peer.name] ?? []).contains {
            $0.address != nil && !$0.isOutdated && $0.link.peer.instance == peer.instance
        }
        return has ? Close(.superseded, "a control link already exists") : self.objection(to: peer)
    }

    /// Rejects a server whose name is already linked with another state directory. A server that lost its disk is accepted
    /// as soon as the links of its previous process are gone.
    private func objection(to peer: Hello) -> Close? {
        let isTaken = self.active[peer.name]?.contains { $0.link.peer.installation != peer.installation } ?? false
        return isTaken ? Close(.forbidden, "two servers are called \(peer.name): give each a unique name") : nil
    }

    private func dialed(_ address: PeerAddress, with credential: PeerCredential, _ result: Result<PeerLink, HandshakeError>) {
        let now = BootClock.now
        switch result {
        case .success(let link):
            guard !self.isStopped else {
                link.close(Close(.shutdown, "the server is stopping"))
                return
            }
            if let rejection = self.rejection(to: link.peer) {
                link.close(rejection)
                self.dials.superfluous(address, peer: link.peer.name, now: now)
            } else {
                self.dials.linked(address, to: link.peer.name)
                self.dialLog.reset(address)
                let outdated = self.active[link.peer.name]?.filter(\.isOutdated) ?? []
                self.add(ActiveLink(link: link, since: now, address: address, credential: credential))
                for old in outdated { self.drop(old, Close(.superseded, "a newer control link of the same server")) }
            }
        case .failure(let error):
            if error.failure == .unwanted {
                self.dials.superfluous(address, peer: nil, now: now)
            } else {
                self.dials.failed(address, error.detail, now: now, rng: &self.rng)
                self.logDialFailure(address, error.failure.rawValue, error.detail)
                if error.isConnectionRefused, let name = self.dials.peer(at: address) { self.onEvent?(.dialRefused(name)) }
            }
        }
        self.plan()
    }

    private func logDialFailure(_ address: PeerAddress, _ cause: String, _ reason: String) {
        guard self.dialLog.admit(address, cause) else { return }
        self.logger.warning(
            "cannot reach peer",
            metadata: ["address": "\(address.host):\(address.port)", "cause": "\(cause)", "reason": "\(reason)"])
    }

    // MARK: Links

    func control(link: PeerLink, from peer: AuthenticatedPeer) {
        guard !self.isStopped else {
            link.close(Close(.shutdown, "the server is stopping"))
            return
        }
        if let rejection = self.objection(to: link.peer) {
            self.refuse(link, rejection)
            return
        }
        // A peer that dials again has lost its old link, even if this end has not noticed.
        let older =
            self.active[link.peer.name]?.filter { $0.address == nil && $0.link.peer.instance == link.peer.instance } ?? []
        self.add(ActiveLink(link: link, since: BootClock.now, address: nil, credential: peer.peerCredential))
        for old in older { self.drop(old, Close(.superseded, "a newer control link of the same server")) }
    }

    private func refuse(_ link: PeerLink, _ rejection: Close) {
        if self.refusalLog.admit(link.peer.name, rejection.reason) {
            self.logger.warning(
                "peer is refused",
                metadata: [
                    "peer": "\(link.peer.name)", "address": "\(link.remoteAddress)", "reason": "\(rejection.reason)",
                ])
        }
        link.close(rejection)
    }

    /// Closes the links whose credential is no longer accepted, and replaces those that were dialled with another one than the
    /// current. The new link comes first, so that a rotation in steps never leaves two servers unlinked.
    func reviewCredentials() {
        let current = self.proof.credential
        let now = BootClock.now
        for active in Array(self.active.values.joined()) where !self.proof.accepts(active.credential) {
            self.drop(active, Self.outdated)
        }
        for (name, links) in self.active {
            for (index, active) in links.enumerated() where active.credential != current && !active.isOutdated {
                guard let address = active.address else { continue }
                self.active[name]?[index].isOutdated = true
                self.dials.lost(address, lasted: now - active.since, now: now, rng: &self.rng)
            }
        }
        self.plan()
    }

    /// Follows the timeline of the state. Returns whether the gate has changed.
    func follow(_ state: AssignmentState) -> Bool {
        let party: LocalParty = self.proof.party
        let gate = TimelineGate(state)
        self.proof.replace(timeline: gate)
        let hasJoinedCluster: Bool = party.cluster.isEmpty && state.cluster != nil
        // A server without a state links with both sides of a split, and must not stay a bridge between them.
        if gate.id != party.timeline.id || hasJoinedCluster {
            for active in Array(self.active.values.joined()) where active.link.peer.timeline != gate.id {
                self.drop(active, Close(.superseded, "this server's timeline has changed"))
            }
        }
        return gate != party.timeline
    }

    private static let outdated = Close(.superseded, "the credential of this link is no longer accepted")

    private func add(_ new: ActiveLink) {
        let peer = new.link.peer
        // The credentials may have changed during the handshake.
        guard self.proof.accepts(new.credential) else {
            if let address = new.address { self.dials.lost(address, lasted: .zero, now: BootClock.now, rng: &self.rng) }
            new.link.close(Self.outdated)
            return
        }
        // Links to an earlier process of this server are stale.
        for old in self.active[peer.name] ?? [] where old.link.peer.instance != peer.instance {
            self.endings[peer.name] = .broken
            self.drop(old, Close(.superseded, "another process of this server is linked"))
        }
        let isFirst = self.active[peer.name, default: []].isEmpty
        self.active[peer.name, default: []].append(new)
        // How an earlier link ended says nothing about the current ones.
        self.endings[peer.name] = nil
        if isFirst {
            self.logger.info("peer is linked", metadata: ["peer": "\(peer.name)", "address": "\(new.link.remoteAddress)"])
            self.onEvent?(.linked(PeerIdentity(name: peer.name, id: peer.installation, instance: peer.instance)))
        }
        new.link.start(self)
    }

    private func drop(_ old: ActiveLink, _ close: Close) {
        old.link.close(close)
        self.removed(old.link, as: .announced)
    }

    func link(_ link: PeerLink, received message: ByteBuffer) {
        var message = message
        do throws(WireError) {
            self.onEvent?(.received(try ClusterMessage(reading: &message), from: link.peer.name))
        } catch {
            self.logger.warning("peer broke the protocol", metadata: ["peer": "\(link.peer.name)", "reason": "\(error)"])
            link.close(Close(.protocolViolation, error.description))
            self.removed(link, as: .broken)
        }
    }

    func link(_ link: PeerLink, ended end: PeerLinkEnd) {
        if case .announced(let close) = end, close.code == .forbidden,
            let address = self.active[link.peer.name]?.first(where: { $0.link === link })?.address
        {
            self.logDialFailure(address, "forbidden", close.reason)
        }
        let ending: LinkEnding =
            switch end {
            case .announced(let close): close.code == .superseded ? .announced : close.code == .shutdown ? .announced : .broken
            case .broken, .violation: .broken
            case .silent: .silent
            }
        self.removed(link, as: ending)
    }

    private func removed(_ link: PeerLink, as ending: LinkEnding) {
        let name = link.peer.name
        guard let index = self.active[name]?.firstIndex(where: { $0.link === link }),
            let old = self.active[name]?.remove(at: index)
        else { return }
        let now = BootClock.now
        if let address = old.address, !old.isOutdated {
            self.dials.lost(address, lasted: now - old.since, now: now, rng: &self.rng)
            self.plan()
        }
        if ending == .broken || self.endings[name] == nil { self.endings[name] = ending }
        guard self.active[name]?.isEmpty ?? true else { return }
        self.active[name] = nil
        let worst = self.endings.removeValue(forKey: name) ?? ending
        self.logger.info("peer is no longer linked", metadata: ["peer": "\(name)", "ending": "\(worst)"])
        self.onEvent?(.unlinked(name, worst))
    }

    // MARK: Sending

    /// Sends on a link that can take the message now, or drops it. Silent links are tried last: they accept messages but may lose
    /// them.
    func send(_ message: ByteBuffer, to name: ServerName) {
        let links = (self.active[name] ?? []).map(\.link)
        for link in links where !link.isLate && link.send(message) { return }
        for link in links where link.isLate && link.send(message) { return }
    }

    /// Smoothed; nil while there is no link or no measurement.
    func roundTrip(_ name: ServerName) -> Duration? { self.active[name]?.compactMap(\.link.roundTrip).min() }

    /// Closes all links and stops dialling.
    func stop() {
        self.isStopped = true
        self.timer?.cancel()
        for name in self.active.keys.sorted() {
            for active in self.active[name] ?? [] {
                self.closing.add(active.link)
                active.link.close(Close(.shutdown, "the server is stopping"))
            }
        }
        self.active = [:]
    }

    func whenClosed(_ done: @escaping @Sendable () -> Void) {
        self.closing.whenClosed(within: Self.closeTimeout, on: self.eventLoop, done)
    }
}

/// Limits logging to once for each key and reason, until the key is reset.
private final class LogOnce<Key: Hashable> {
    private var said: [Key: Set<String>] = [:]

    func admit(_ key: Key, _ reason: String) -> Bool { self.said[key, default: []].insert(reason).inserted }

    func reset(_ key: Key) { self.said[key] = nil }
}
