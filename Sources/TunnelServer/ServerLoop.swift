import Daemon
import Identity
import Logging
import NIOCore
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// The clients that live on one event loop. Bound to it.
final class ServerLoop: LinkHost {
    let context: ServerContext
    let environment: TransportEnvironment
    /// Of the server's loops.
    let index: Int
    let ports: LoopPorts
    let lanes: PeerPool
    /// Another process takes over: what begins here now would be lost.
    var isFrozen = false
    let routes: ClientRoutes
    let dispatcher: StreamDispatcher
    let egress: EgressService
    var inbound: [WireID: PeerInbound] = [:]
    /// The exposures of clients here that a port leads to, or would if it were theirs.
    private var claimants: [UInt16: Set<PortHolder>] = [:]
    private var byName: [String: ClientSession] = [:]
    private var bySession: [WireID: ClientSession] = [:]

    /// - Parameters:
    ///   - index: which of `count` loops this is.
    ///   - lane: makes a data session to another server.
    init(
        context: ServerContext, eventLoop: any EventLoop, index: Int, of count: Int,
        lane: @escaping (_ index: Int, ServerName, PeerLane, TransportEnvironment) -> PeerSession
    ) {
        self.context = context
        self.index = index
        let environment = TransportEnvironment(
            eventLoop: eventLoop, budget: context.budget, metrics: context.metrics, isHedging: !Faults.isOn(.hedgingOff))
        self.environment = environment
        let way = WeakLoop()
        self.ports = LoopPorts(
            context: context, environment: environment,
            isHome: { Placement.loop(key: Placement.key(client: $0), count: count) == index },
            accept: { holder, socket, source in
                guard let loop = way.loop else { return socket.abandon() }
                loop.open(holder, for: socket, source: source)
            })
        self.lanes = PeerPool(logger: context.logger) { lane(index, $0, $1, environment) }
        self.routes = ClientRoutes(directory: context.directory, environment: environment, lanes: self.lanes)
        self.dispatcher = StreamDispatcher(context: context, environment: environment, lanes: self.lanes)
        self.egress = EgressService(context: context, environment: environment)
        way.loop = self
        self.ports.onVerdict = { [weak self] holder in self?.byName[holder.client]?.portSettled(of: holder.exposure) }
        self.watchLanes()
        LoopLag.watch(self.environment)
    }

    private final class WeakLoop {
        weak var loop: ServerLoop?
    }

    /// The sessions here, by client name.
    var sessions: [ClientSession] { self.byName.keys.sorted().compactMap { self.byName[$0] } }

    func session(named name: String) -> ClientSession? { self.byName[name] }

    // MARK: Links

    func session(for peer: AuthenticatedPeer) -> SessionDecision {
        if self.isFrozen { return .refuse(Self.closeFrame) }
        if !peer.isBoundToName, self.context.routing.isTunnelled(peer.hello.name) {
            let reason =
                "\(peer.hello.name) is a Kubernetes node: use a certificate, or a token with clients: [\(peer.hello.name)]"
            return .refuse(Close(.forbidden, reason))
        }
        if let resume = peer.hello.resume { return self.resume(resume, peer) }
        let hello = peer.hello
        if self.context.isDraining { return .refuse(Close(.busy, "this server is draining")) }
        if case .refused(let reason) = self.context.currentRules.policy.mayConnect(client: hello.name) {
            return .refuse(Close(.forbidden, reason))
        }
        if let other = self.context.directory.owners(of: hello.name).first(where: { $0.record.installation != hello.installation }
        ) {
            // It may be gone: a worker that was installed anew is another installation.
            self.context.directory.doubt(other, of: hello.name)
            return .refuse(Close(.busy, "the name \(hello.name) is in use by another installation at \(other.server)"))
        }
        if let old = self.byName[hello.name] {
            guard peer.since >= old.linkedSince else { return .refuse(Self.overtaken) }
            guard old.installation == hello.installation || !old.driver.isResponsive else {
                return .refuse(Close(.busy, "the name \(hello.name) is in use by another installation at \(old.address)"))
            }
            let isSame = old.instance == hello.instance
            old.driver.end(
                .closedHere(.superseded, isSame ? "a newer session of the same client" : "a newer instance of the client"))
        }
        guard self.context.admitClient() else { return .refuse(Close(.busy, "this server has as many clients as it is allowed")) }
        return self.begin(peer)
    }

    /// Of a handshake that took so long that another one, begun later, was over first.
    static let overtaken = Close(.superseded, "a newer link of the same client stands")

    private func begin(_ peer: AuthenticatedPeer) -> SessionDecision {
        var rng = SystemRandomNumberGenerator()
        let driver = SessionDriver(
            side: .acceptor, configuration: self.context.currentRules.session, environment: self.environment)
        let session = ClientSession(
            id: WireID.random(using: &rng), peer: peer, secret: SessionSecret.generate(using: &rng), driver: driver, loop: self)
        self.add(session)
        session.announceServices()
        session.announcePeers()
        self.context.directory.reportGhosts(
            of: session.name, installation: session.installation, instance: session.instance)
        self.context.logger.info("client connected", metadata: session.logMetadata)
        return .begin(driver, id: session.id, secret: session.secret)
    }

    /// A session lives here from now on.
    func add(_ session: ClientSession) {
        self.byName[session.name] = session
        self.context.missing.found(session.name)
        self.bySession[session.id] = session
        guard let route = self.routes[session.name] else { return }
        route.localBegan(session.driver)
    }

    private func resume(_ request: ResumeRequest, _ peer: AuthenticatedPeer) -> SessionDecision {
        guard request.server == self.context.instance else {
            return .refuse(Close(.notMe, "this is another instance of the server"))
        }
        guard let session = self.bySession[request.session], session.instance == peer.hello.instance,
            session.name == peer.hello.name, peer.provesSession(session.secret)
        else { return .refuse(Close(.unknownSession, "this server does not know the session")) }
        guard peer.since >= session.linkedSince else { return .refuse(Self.overtaken) }
        session.driver.detachLink()
        session.resumed(by: peer)
        self.routes[session.name]?.localLinked()
        self.context.logger.info("client resumed its session", metadata: session.logMetadata)
        return .resume(session.driver, id: session.id, secret: session.secret)
    }

    /// Called by a session that is over.
    func forget(_ session: ClientSession) {
        self.bySession[session.id] = nil
        if self.byName[session.name] === session {
            self.byName[session.name] = nil
            self.routes[session.name]?.localEnded()
        }
        self.context.clientLeft()
    }

    /// Mapped ports may have to be listened on, or not, or for somebody else.
    func portsChanged(_ ports: [UInt16]) {
        var concerned: [String: Set<String>] = [:]
        for port in ports {
            self.ports.review(port)
            let owner = self.context.directory.firmHolder(of: port)
            for holder in self.claimants[port, default: []].union(owner.map { [$0] } ?? []) {
                concerned[holder.client, default: []].insert(holder.exposure)
            }
        }
        for (client, exposures) in concerned.sorted(by: { $0.key < $1.key }) {
            self.byName[client]?.portsChanged(of: exposures)
        }
    }

    /// A port leads to this exposure, or is wanted for it; or no longer.
    func note(_ port: UInt16, claimedBy holder: PortHolder, _ isClaimed: Bool) {
        if isClaimed { self.claimants[port, default: []].insert(holder) } else { self.claimants[port]?.remove(holder) }
        if self.claimants[port]?.isEmpty == true { self.claimants[port] = nil }
    }

    // MARK: Streams

    /// Of every session, with clients and with servers.
    var drivers: [SessionDriver] { self.sessions.map(\.driver) + self.inbound.values.map(\.driver) + self.lanes.drivers }

    /// A connection to a mapped port of a client that lives on this loop.
    func open(_ holder: PortHolder, for socket: StreamSocket, source: String) {
        let destination = Destination.exposure(client: holder.client, name: holder.exposure)
        let refused = { [context] in context.refusals.note($0, destination: destination, source: source, client: holder.client) }
        if let reason = self.session(named: holder.client)?.prohibition(of: holder.exposure) {
            socket.abandon()
            return refused(Refusal(.forbidden, reason))
        }
        self.route(to: holder.client).open(destination, for: socket, source: source, onRefusal: refused)
    }

    func route(to client: String) -> ClientRoute { self.routes.route(to: client, session: self.session(named: client)?.driver) }

    /// The streams of clients, and those of others that begin here or lead to a target here. One that is only passed on, from
    /// session to session, counts once.
    func streamCount(includingEgress: Bool) -> Int {
        let ofClients = self.sessions.reduce(0) { sum, session in
            sum + session.driver.streamCount { destination, _ in includingEgress || !destination.isAddress }
        }
        return (self.inbound.values.map(\.driver) + self.lanes.drivers).reduce(ofClients) { sum, driver in
            sum
                + driver.streamCount { destination, isOpenedHere in
                    switch destination {
                    case .service: !isOpenedHere
                    case .exposure: isOpenedHere
                    case .address: isOpenedHere && includingEgress
                    }
                }
        }
    }

    /// Whether streams would be cut short if the sessions ended now.
    func isBusy(includingEgress: Bool) -> Bool {
        self.streamCount(includingEgress: includingEgress) > 0 || includingEgress && self.egress.connectionCount > 0
            || self.drivers.contains(where: \.hasUnconfirmedData)
    }

    /// Ends the session that keeps memory from all others, if it is one of this loop. To be called once a second.
    func relieveMemory() {
        let (budget, rules) = (self.environment.budget, self.context.currentRules.session)
        let pressure = budget.pressure
        let holdings = pressure == .none ? [] : self.sessions.map { (session: $0, bytes: $0.driver.snapshot().heldBytes) }
        let most = holdings.max { $0.bytes < $1.bytes }
        let isDue = self.context.relief.withLock { $0.look(at: pressure, loop: self.index, largest: most?.bytes ?? 0) }
        guard let most, isDue, MemoryRelief.isHoarder(most.bytes, limit: budget.limit, rules) else { return }
        self.context.logger.warning(
            "memory_budget is nearly used up, and one client holds much of it: its session is ended",
            metadata: most.session.logMetadata.merging(["held_bytes": "\(most.bytes)", "limit": "\(budget.limit)"]) { $1 })
        most.session.driver.end(.closedHere(.busy, "this session held \(most.bytes) bytes, which the server needs for others"))
    }

    // MARK: What a reload or a drain does

    /// No new sessions' ports and streams; those there are may finish until the deadline.
    func drain(deadline: Duration) {
        self.ports.closeAll()
        for session in self.sessions { session.drain(deadline: deadline) }
    }

    func undrain() {
        self.ports.openAll()
        for session in self.sessions { session.undrain() }
    }

    /// Ends the sessions that the new credentials no longer permit, and tells the others what they may use now.
    func applyRules(stillPermits: (_ tokenID: String, _ client: String) -> Bool) {
        for session in self.sessions {
            if let token = session.tokenID, !stillPermits(token, session.name) {
                session.driver.end(.closedHere(.forbidden, "the token of this session was removed"))
            } else if case .refused(let reason) = self.context.currentRules.policy.mayConnect(client: session.name) {
                session.driver.end(.closedHere(.forbidden, reason))
            } else {
                session.rulesChanged()
            }
        }
        let offered = Set(self.context.services.snapshot.map(\.settings.name))
        for peer in self.inbound.values {
            peer.driver.resetStreams(.withdrawn) { destination, _ in
                if case .service(let service) = destination { !offered.contains(service) } else { false }
            }
        }
    }

    /// Tells every client which servers there are.
    func announcePeers() {
        for session in self.sessions { session.announcePeers() }
    }

    /// Tells the clients what is new of the Kubernetes cluster and of dead servers.
    func announceClusterNews() {
        let news = self.context.clusterNews
        for session in self.byName.values { session.routing.announce(news) }
    }

    /// Tells every client which services it may use and which are healthy.
    func announceServices() {
        for session in self.sessions { session.announceServices() }
    }
}

extension AuthenticatedPeer {
    /// Whether its credential vouches for its name: a certificate does, and a token that lists the names that may use it.
    var isBoundToName: Bool { self.token?.isShared != true }
}

extension AccessPolicy {
    /// Whether a client of this name may have a session at all.
    func mayConnect(client name: String) -> AccessDecision {
        guard let entries = self.entries, !entries.contains(where: { $0.clients.matches(name) }) else { return .allowed }
        return .refused("no pattern under server.clients matches the client name \(name): add one for it")
    }
}
