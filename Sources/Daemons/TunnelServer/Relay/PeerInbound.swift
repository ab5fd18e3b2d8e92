import Identity
import NIOCore
import TunnelTransport
import TunnelWire

/// A data session that another server has dialled to relay streams to this one. Bound to its event loop.
final class PeerInbound: GossipReceiver {
    let id: WireID
    let server: ServerName
    let instance: WireID
    let secret: SessionSecret
    let driver: SessionDriver
    /// When the handshake of its last link began.
    var linkedSince = NIODeadline.uptimeNanoseconds(0)
    /// What authenticated that link; nil after a handoff until there is one.
    var credential: PeerCredential?
    var onOpen: (StreamID, Open) -> Void = { _, _ in }
    var onMessage: (ByteBuffer) -> Void = { _ in }
    var onLateHeartbeat: () -> Void = {}
    var onEnd: () -> Void = {}
    private var gossip: GossipChannel

    init(
        id: WireID, server: ServerName, instance: WireID, secret: SessionSecret, driver: SessionDriver,
        gossip: GossipChannel = GossipChannel()
    ) {
        self.id = id
        self.server = server
        self.instance = instance
        self.secret = secret
        self.driver = driver
        self.gossip = gossip
        driver.delegate = self
    }

    /// - Parameter loop: the index of its event loop.
    func freeze(loop: Int) -> FrozenPeerSession? {
        guard let driver = self.driver.freeze(closeFrame: .handoff) else { return nil }
        let peer = FrozenPeer(
            server: self.server, instance: self.instance, session: self.id, secret: self.secret.reveal(), loop: loop)
        return (peer, driver, self.gossip.freeze())
    }

    /// Sends a cluster message to a peer that this server cannot dial.
    func send(_ message: ByteBuffer) { _ = self.driver.gossip(message, by: &self.gossip) }

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) { self.onOpen(id, open) }

    func session(_ session: SessionDriver, received message: ControlMessage) {
        guard case .gossip(let fragment) = message, let whole = session.take(fragment, by: &self.gossip) else { return }
        self.onMessage(whole)
    }

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) {}

    func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        if heartbeat.isLate { self.onLateHeartbeat() }
    }

    func session(_ session: SessionDriver, ended end: SessionEnd) { self.onEnd() }
}
