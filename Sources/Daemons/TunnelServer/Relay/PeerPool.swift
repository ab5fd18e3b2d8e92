import ClusterRuntime
import Logging
import NIOCore
import TunnelTransport
import TunnelWire

/// The data sessions that one event loop has dialled to the other servers. Bound to the loop.
final class PeerPool {
    /// What happens to a session.
    struct Events {
        var began: (ServerName) -> Void
        var linked: (ServerName) -> Void
        var lost: (ServerName) -> Void
        var ended: (ServerName) -> Void
        var heartbeat: (ServerName, HeartbeatReport) -> Void
        var asks: (SessionDriver, StreamID, Open, ServerName) -> Void
        var received: (ByteBuffer, ServerName) -> Void
    }

    private let make: (ServerName, any PeerSessionOwner) -> PeerSession
    private let proof: PeerProof
    private let logger: Logger
    private var peers: [ServerName: PeerOutbound] = [:]
    /// Taken over in a handoff, and kept although the membership does not list them yet.
    private var unconfirmed: Set<ServerName> = []
    var events: Events?
    /// Gets the packets of a server that cannot dial this one.
    var onPackets: (([Packet]) -> Void)?

    /// - Parameter make: makes the data session to a server.
    init(proof: PeerProof, logger: Logger, make: @escaping (ServerName, any PeerSessionOwner) -> PeerSession) {
        self.proof = proof
        self.logger = logger
        self.make = make
    }

    /// Keeps sessions with these servers and no others.
    func set(_ names: Set<ServerName>) {
        self.unconfirmed.subtract(names)
        for name in self.peers.keys.sorted() where !names.contains(name) && !self.unconfirmed.contains(name) {
            self.peers.removeValue(forKey: name)?.session?.stop(
                Close(.shutdown, "the server has left the cluster or is stopping"))
            self.events?.ended(name)
        }
        for name in names.sorted() where self.peers[name] == nil {
            let peer = PeerOutbound(name: name, pool: self, logger: self.logger)
            self.peers[name] = peer
            peer.session = self.make(name, peer)
            peer.session?.start()
        }
    }

    /// Passes on the membership's verdict on a server.
    func note(_ name: ServerName, isDead: Bool, isRestarting: Bool) {
        guard let session = self.peers[name]?.session else { return }
        session.isRestarting = isRestarting
        if isDead { session.peerIsDead() } else { session.peerIsAlive() }
    }

    /// The session with a server, with or without a link; nil while there is none.
    func driver(_ name: ServerName) -> SessionDriver? { self.peers[name]?.session?.driver }

    /// The session with the server of a hint, if it answers.
    func driver(forwardingTo server: LinkHint.Server) -> SessionDriver? {
        let session = self.peers.first { LinkHint.Server(name: $0.key) == server }?.value.session
        guard let driver = session?.driver, driver.isResponsive else { return nil }
        return driver
    }

    var drivers: [SessionDriver] { self.peers.values.compactMap { $0.session?.driver } }

    var sessions: [(ServerName, SessionDriver)] {
        self.peers.compactMap { name, peer in peer.session?.driver.map { (name, $0) } }
    }

    /// Dials anew where the credential of a link is no longer accepted.
    func reviewLinks() {
        for session in self.peers.values.compactMap(\.session) {
            guard let credential = session.credential, !self.proof.accepts(credential) else { continue }
            session.relink()
        }
    }

    /// Drops the message if there is no session.
    func send(_ message: ByteBuffer, to name: ServerName) { _ = self.peers[name]?.session?.send(message) }

    func stop() {
        self.unconfirmed = []
        self.set([])
    }

    // MARK: Handoff

    /// Hands every session over and leaves the pool empty.
    /// - Parameter loop: the index of its event loop.
    func freeze(loop: Int) -> [FrozenPeerSession] {
        defer { self.peers = [:] }
        return self.peers.keys.sorted().compactMap { name in
            guard let frozen = self.peers[name]?.session?.freeze(closeFrame: .handoff) else { return nil }
            let ticket = frozen.ticket
            let peer = FrozenPeer(
                server: name, instance: ticket.server, session: ticket.session, secret: ticket.secret.reveal(), loop: loop)
            return (peer, frozen.driver, frozen.gossipChannel)
        }
    }

    /// Continues a session of the previous process. It expires if its server is not reached again.
    func thaw(_ name: ServerName, _ driver: SessionDriver, ticket: ResumeTicket, gossip frozen: GossipChannel.Frozen) {
        let peer = PeerOutbound(name: name, pool: self, logger: self.logger)
        self.peers[name] = peer
        self.unconfirmed.insert(name)
        peer.session = self.make(name, peer)
        driver.onPackets = self.onPackets
        peer.session?.thaw(driver, ticket: ticket, gossipChannel: frozen)
        peer.session?.start()
    }
}

/// Owns the session with one server and reports to the pool.
private final class PeerOutbound: PeerSessionOwner {
    let name: ServerName
    var session: PeerSession?
    private weak var pool: PeerPool?
    private let logger: Logger
    private var lastFailure = ""

    init(name: ServerName, pool: PeerPool, logger: Logger) {
        self.name = name
        self.pool = pool
        self.logger = logger
    }

    func peerSession(_ session: PeerSession, meets peer: Hello) -> Close? {
        peer.name == self.name ? nil : Close(.superseded, "\(self.name) was expected at this address")
    }

    func peerSession(_ session: PeerSession, began driver: SessionDriver) {
        self.lastFailure = ""
        driver.onPackets = self.pool?.onPackets
        self.pool?.events?.began(self.name)
    }

    func peerSessionLinked(_ session: PeerSession) {
        self.pool?.events?.linked(self.name)
        // The credentials may have changed during the handshake.
        self.pool?.reviewLinks()
    }

    func peerSession(_ session: PeerSession, lostLink cause: LinkLoss) { self.pool?.events?.lost(self.name) }

    func peerSession(_ session: PeerSession, ended end: SessionEnd) { self.pool?.events?.ended(self.name) }

    func peerSession(_ session: PeerSession, cannotDial error: HandshakeError) {
        guard error.failure.rawValue != self.lastFailure else { return }
        self.lastFailure = error.failure.rawValue
        self.logger.debug(
            "no data session with peer",
            metadata: ["peer": "\(self.name)", "cause": "\(error.failure.rawValue)", "reason": "\(error.detail)"])
    }

    func peerSession(_ session: PeerSession, asks id: StreamID, for open: Open, on driver: SessionDriver) {
        self.pool?.events?.asks(driver, id, open, self.name)
    }

    func peerSession(_ session: PeerSession, received message: ByteBuffer) { self.pool?.events?.received(message, self.name) }

    func peerSession(_ session: PeerSession, received control: ControlMessage) {}

    func peerSession(_ session: PeerSession, heartbeat: HeartbeatReport) {
        self.pool?.events?.heartbeat(self.name, heartbeat)
    }
}
