import ClusterAPI
import ClusterRuntime
import Daemon
import Identity
import NIOCore
import TunnelSession
import TunnelTransport
import TunnelWire

/// One event loop's data sessions with other servers, in both directions. They carry relayed streams and the larger cluster
/// messages. Bound to the loop.
final class RelayService: PeerSessionProvider {
    /// The sessions that this server has dialled.
    let outbound: PeerPool
    private(set) var inbound: [WireID: PeerInbound] = [:]
    private let loop: Int
    private let instance: WireID
    private let rules: Live<ServerRules>
    private let onMessage: (ByteBuffer, ServerName) -> Void
    private let proof: PeerProof
    private let directory: ClusterDirectory
    private let dispatcher: StreamDispatcher
    private let environment: TransportEnvironment
    private var isFrozen = false
    /// Takes the packets that other servers relay.
    var onPackets: (([Packet]) -> Void)?

    /// - Parameters:
    ///   - loop: the index of the event loop.
    ///   - instance: of this server.
    ///   - routes: told what happens to the outbound sessions, which are their paths through other servers.
    ///   - onMessage: gets each cluster message, and its sender.
    init(
        loop: Int, instance: WireID, rules: Live<ServerRules>, cluster: any ClusterEngine, proof: PeerProof,
        directory: ClusterDirectory,
        outbound: PeerPool, routes: ClientRoutes, dispatcher: StreamDispatcher, environment: TransportEnvironment,
        onMessage: @escaping (ByteBuffer, ServerName) -> Void
    ) {
        self.loop = loop
        self.instance = instance
        self.rules = rules
        self.onMessage = onMessage
        self.proof = proof
        self.directory = directory
        self.outbound = outbound
        self.dispatcher = dispatcher
        self.environment = environment
        outbound.events = PeerPool.Events(
            began: { [weak routes, signal = dispatcher.signal] name in
                routes?.allOwnersChanged()
                signal.notify()
                // Cluster messages use the sessions of the first loop.
                if loop == 0 { cluster.post(.dataLinked(name)) }
            },
            linked: { [weak routes, signal = dispatcher.signal] name in
                routes?.each { $0.relayLinked(name) }
                signal.notify()
            },
            lost: { [weak routes] name in routes?.each { $0.relayLost(name) } },
            ended: { [weak routes] name in routes?.each { $0.relayEnded(name) } },
            heartbeat: { [weak routes, signal = dispatcher.signal] name, report in
                routes?.each { $0.relayHeartbeat(name, report) }
                if !report.isLate { signal.notify() }
            },
            asks: { [weak dispatcher] in dispatcher?.serve($1, of: $0, $2, forPeer: $3) },
            received: onMessage)
        outbound.onPackets = { [weak self] in self?.onPackets?($0) }
    }

    var drivers: [SessionDriver] { self.inbound.values.map(\.driver) + self.outbound.drivers }

    var sessions: [(ServerName, SessionDriver)] { self.inbound.values.map { ($0.server, $0.driver) } + self.outbound.sessions }

    func session(forwardingTo server: LinkHint.Server) -> SessionDriver? { self.outbound.driver(forwardingTo: server) }

    // MARK: Inbound sessions

    func session(for peer: AuthenticatedPeer) -> SessionDecision {
        if self.isFrozen { return .refuse(.handoff) }
        guard self.proof.accepts(peer.peerCredential) else {
            return .refuse(Close(.busy, "the accepted credentials changed during the handshake"))
        }
        if let resume = peer.hello.resume { return self.resume(resume, peer) }
        // Several loops of a server may dial this one, so only the sessions of its earlier instances are replaced.
        let replaced = self.inbound.values.filter { $0.server == peer.hello.name && $0.instance != peer.hello.instance }
        guard replaced.allSatisfy({ $0.linkedSince <= peer.since }) else { return .refuse(.overtaken) }
        for old in replaced { old.driver.end(.closedHere(.superseded, "a newer instance of the server")) }
        var rng = SystemRandomNumberGenerator()
        let session = PeerInbound(
            id: WireID.random(using: &rng), server: peer.hello.name, instance: peer.hello.instance,
            secret: SessionSecret.generate(using: &rng),
            driver: SessionDriver(side: .acceptor, configuration: self.rules.current.peerSession, environment: self.environment))
        session.linkedSince = peer.since
        session.credential = peer.peerCredential
        self.add(session)
        return .begin(session.driver, id: session.id, secret: session.secret)
    }

    private func resume(_ request: ResumeRequest, _ peer: AuthenticatedPeer) -> SessionDecision {
        guard request.server == self.instance else { return .refuse(.otherInstance) }
        guard let session = self.inbound[request.session], session.instance == peer.hello.instance,
            session.server == peer.hello.name, peer.provesSession(session.secret)
        else { return .refuse(.unknownSession) }
        guard peer.since >= session.linkedSince else { return .refuse(.overtaken) }
        session.linkedSince = peer.since
        session.credential = peer.peerCredential
        session.driver.detachLink()
        return .resume(session.driver, id: session.id, secret: session.secret)
    }

    func add(_ session: PeerInbound) {
        let id = session.id
        let server = session.server
        let driver = session.driver
        session.onOpen = { [dispatcher] in dispatcher.serve($0, of: driver, $1, forPeer: server) }
        driver.onPackets = { [weak self] in self?.onPackets?($0) }
        session.onMessage = { [onMessage] in onMessage($0, server) }
        session.onLateHeartbeat = { [directory] in if directory.deadServers.contains(server) { driver.end(.peerGone) } }
        session.onEnd = { [weak self] in self?.inbound[id] = nil }
        self.inbound[id] = session
    }

    // MARK: The cluster

    /// The streams of a member that is gone end now instead of waiting for it to resume, unless its link still answers.
    func memberChanged(_ member: MemberView) {
        let isGone = member.state == .dead || member.state == .left
        for session in Array(self.inbound.values) where isGone && session.server == member.name && !session.driver.isResponsive {
            session.driver.end(.peerGone)
        }
        self.outbound.note(member.name, isDead: isGone, isRestarting: member.state == .restarting)
    }

    /// The peers that answer.
    var responsivePeers: Set<ServerName> { Set(self.sessions.filter(\.1.isResponsive).map(\.0)) }

    /// Prefers the outbound session. An inbound one is the fallback, because a path may be open in one direction only.
    func send(_ message: ByteBuffer, to name: ServerName) {
        let isResponsive: Bool = self.outbound.driver(name)?.isResponsive ?? false
        if !isResponsive,
            let session = self.inbound.values.first(where: { $0.server == name && $0.driver.isResponsive })
        {
            session.send(message)
        } else {
            self.outbound.send(message, to: name)
        }
    }

    /// The session for packets, chosen as in `send`.
    func packetSession(with name: ServerName) -> SessionDriver? {
        let dialled: SessionDriver? = self.outbound.driver(name)
        if let dialled, dialled.isResponsive { return dialled }
        let accepted: PeerInbound? = self.inbound.values.first { $0.server == name && $0.driver.isResponsive }
        return accepted?.driver ?? dialled
    }

    // MARK: Access

    /// Drops the links whose credential is no longer accepted. A server that has the new one resumes its session with all streams.
    func reviewLinks() {
        for session in self.inbound.values {
            guard let credential = session.credential, !self.proof.accepts(credential) else { continue }
            session.driver.detachLink()
        }
        self.outbound.reviewLinks()
    }

    /// Resets the relayed streams that begin or end here and that this server would no longer allow.
    func reviewStreams(offered: Set<String>, _ access: ClientAccess, _ filter: RegistryFilter) {
        for (server, driver) in self.sessions {
            driver.withdrawStreams { open, isOpenedHere in
                switch (open.destination, isOpenedHere) {
                case (.service(let service), false):
                    !offered.contains(service) || !access.access(to: service, relayed: open).isAllowed
                case (.exposure(let client, let name), true):
                    filter.isDenied(client, at: server) || !self.allows(name, of: client, at: server, access.rules)
                case (.address(let host, _), true): open.client.map { filter.isDenied(host: host, of: $0, at: server) } ?? false
                // The client's session is on this server, and is reviewed there.
                default: false
                }
            }
        }
    }

    private func allows(_ exposure: String, of client: String, at server: ServerName, _ rules: ServerRules) -> Bool {
        let record = self.directory.holders(of: client).first { $0.server == server }?.record.exposures.first {
            $0.name == exposure
        }
        let port: RequestedPort = if case .fixed(let number, _)? = record?.port { .fixed(number) } else { .none }
        return rules.access(to: exposure, port: port, bind: record?.listener.bind, of: client).isAllowed
    }

    // MARK: Lifecycle

    func freeze(into frozen: inout FrozenLoop) {
        self.isFrozen = true
        frozen.inbound = self.inbound.values.sorted { $0.id.description < $1.id.description }.compactMap {
            $0.freeze(loop: self.loop)
        }
        frozen.outbound = self.outbound.freeze(loop: self.loop)
    }

    func stop(_ end: SessionEnd) {
        for session in self.inbound.values { session.driver.end(end) }
        self.outbound.stop()
    }
}
