import Identity
import NIOCore
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// An event loop's sessions with other servers.
extension ServerLoop {
    func watchLanes() {
        self.lanes.events = PeerPool.Events(
            began: { [weak self] name in
                self?.routes.allOwnersChanged()
                // The cluster's messages take the sessions of the first loop.
                if self?.index == 0 { self?.context.cluster.post(.dataLinked(name)) }
            },
            linked: { [weak self] name in self?.eachRoute { $0.relayLinked(name) } },
            lost: { [weak self] name in self?.eachRoute { $0.relayLost(name) } },
            ended: { [weak self] name in self?.eachRoute { $0.relayEnded(name) } },
            heartbeat: { [weak self] name, report in self?.eachRoute { $0.relayHeartbeat(name, report) } },
            asks: { [weak self] in self?.dispatcher.serve($1, of: $0, $2, forPeer: $3) },
            received: { [context] in context.cluster.received($0, from: $1) })
    }

    private func eachRoute(_ body: (ClientRoute) -> Void) {
        for route in self.routes.all { body(route) }
    }

    // MARK: Sessions that servers dial

    func beginInbound(_ peer: AuthenticatedPeer) -> SessionDecision {
        if self.isFrozen { return .refuse(Self.closeFrame) }
        if let resume = peer.hello.resume { return self.resumeInbound(resume, peer) }
        // Several loops of one server may dial this one; but what an earlier process of it left is over.
        let gone = self.inbound.values.filter { $0.server == peer.hello.name && $0.instance != peer.hello.instance }
        guard gone.allSatisfy({ $0.linkedSince <= peer.since }) else { return .refuse(Self.overtaken) }
        for old in gone { old.driver.end(.closedHere(.superseded, "a newer instance of the server")) }
        var rng = SystemRandomNumberGenerator()
        let driver = SessionDriver(
            side: .acceptor, configuration: self.context.currentRules.peerSession, environment: self.environment)
        let session = PeerInbound(
            id: WireID.random(using: &rng), peer: peer, secret: SessionSecret.generate(using: &rng), driver: driver, loop: self)
        self.inbound[session.id] = session
        return .begin(driver, id: session.id, secret: session.secret)
    }

    private func resumeInbound(_ request: ResumeRequest, _ peer: AuthenticatedPeer) -> SessionDecision {
        guard request.server == self.context.instance else {
            return .refuse(Close(.notMe, "this is another instance of the server"))
        }
        guard let session = self.inbound[request.session], session.instance == peer.hello.instance,
            session.server == peer.hello.name, peer.provesSession(session.secret)
        else { return .refuse(Close(.unknownSession, "this server does not know the session")) }
        guard peer.since >= session.linkedSince else { return .refuse(Self.overtaken) }
        session.linkedSince = peer.since
        session.driver.detachLink()
        return .resume(session.driver, id: session.id, secret: session.secret)
    }

    /// The cluster says that a server is gone. What it has relayed here ends now instead of waiting for it; a link on which
    /// it still answers knows better.
    func peerIsGone(_ name: ServerName) {
        for session in Array(self.inbound.values) where session.server == name && !session.driver.isResponsive {
            session.driver.end(.peerGone)
        }
    }

    func forget(_ session: PeerInbound) { self.inbound[session.id] = nil }

    /// A message of the cluster: over the session that this server has dialled, or, where that is not well, over one that the
    /// other has. A way may be open in one direction only.
    func send(_ message: ByteBuffer, to name: ServerName) {
        if self.lanes.driver(name)?.isResponsive == true { return self.lanes.send(message, to: name) }
        guard let other = self.inbound.values.first(where: { $0.server == name && $0.driver.isResponsive }) else {
            return self.lanes.send(message, to: name)
        }
        other.send(message)
    }

    // MARK: Ghosts

    /// Another server has this client with another instance. Ends the session here unless the client answers within a second.
    func challenge(_ client: String, instance: WireID) {
        guard let session = self.session(named: client), session.instance == instance else { return }
        let asked = self.environment.now
        let end = { session.driver.end(.closedHere(.superseded, "the client is at another server with another instance")) }
        guard session.driver.isAttached else { return end() }
        session.driver.probe()
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            let answered = session.answeredPing.map { $0 >= asked } ?? false
            if !answered, !session.driver.isEnded { end() }
        }
    }
}

/// Lets the links of peers find their loop, where those of clients find it by the loop itself.
final class PeerAuthenticator: PeerHost {
    private unowned let loop: ServerLoop

    init(_ loop: ServerLoop) { self.loop = loop }

    func session(for peer: AuthenticatedPeer) -> SessionDecision { self.loop.beginInbound(peer) }
}
