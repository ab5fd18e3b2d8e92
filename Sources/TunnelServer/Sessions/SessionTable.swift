import Daemon
import Identity
import Logging
import NIOCore
import TunnelSession
import TunnelTransport
import TunnelWire

/// The client sessions of one event loop: admits, resumes and ends them, and opens streams to their clients. Bound to the loop.
final class SessionTable: LinkHost {
    let environment: TransportEnvironment
    /// A handoff is under way: a session that began now would be lost.
    private(set) var isFrozen = false
    private let instance: WireID
    private let admission: Admission
    private let enrolment: EnrolmentStore
    private let missing: MissingClients
    private let refusals: RefusalLog
    private let dependencies: ClientSession.Dependencies
    private var byName: [String: ClientSession] = [:]
    private var byID: [WireID: ClientSession] = [:]

    private var rules: ServerRules { self.dependencies.rules.current }
    private var directory: ClusterDirectory { self.dependencies.directory }
    private var routes: ClientRoutes { self.dependencies.routes }

    /// - Parameter instance: of this server.
    init(
        instance: WireID, admission: Admission, enrolment: EnrolmentStore, missing: MissingClients, refusals: RefusalLog,
        environment: TransportEnvironment,
        _ dependencies: ClientSession.Dependencies
    ) {
        self.instance = instance
        self.admission = admission
        self.enrolment = enrolment
        self.missing = missing
        self.refusals = refusals
        self.environment = environment
        self.dependencies = dependencies
        dependencies.ports.onBindResult = { [weak self] in self?.byName[$0.client]?.registration.portSettled(of: $0.exposure) }
        dependencies.ports.onAccept = { [weak self] holder, socket, source in
            guard let self else { return socket.abandon() }
            self.open(holder, for: socket, source: source)
        }
    }

    /// Sorted by client name.
    var all: [ClientSession] { self.byName.keys.sorted().compactMap { self.byName[$0] } }

    func session(named name: String) -> ClientSession? { self.byName[name] }

    // MARK: Admission

    func session(for peer: AuthenticatedPeer) -> SessionDecision {
        let hello = peer.hello
        if self.isFrozen { return .refuse(.handoff) }
        if !peer.isBoundToName, self.dependencies.routing.isTunnelled(hello.name) {
            let reason = "\(hello.name) is a Kubernetes node: use a certificate, or a token with clients: [\(hello.name)]"
            return .refuse(Close(.forbidden, reason))
        }
        if !peer.isBoundToName, self.enrolment.worker(hello.name) != nil {
            return .refuse(Close(.forbidden, "\(hello.name) is an enrolled worker: a shared token cannot use its name"))
        }
        if let resume = hello.resume { return self.resume(resume, peer) }
        if self.admission.isDraining { return .refuse(Close(.busy, "this server is draining")) }
        if case .refused(let reason) = self.rules.policy.mayConnect(client: hello.name) {
            return .refuse(Close(.forbidden, reason))
        }
        if let other = self.directory.owners(of: hello.name).first(where: { $0.record.installation != hello.installation }) {
            // That session may be stale: a reinstalled worker is another installation.
            self.directory.challenge(other, of: hello.name)
            return .refuse(Close(.busy, "the name \(hello.name) is in use by another installation at \(other.server)"))
        }
        if let old = self.byName[hello.name] {
            guard peer.since >= old.linkedSince else { return .refuse(.overtaken) }
            guard old.installation == hello.installation || !old.driver.isResponsive else {
                return .refuse(Close(.busy, "the name \(hello.name) is in use by another installation at \(old.address)"))
            }
            let isSame = old.instance == hello.instance
            old.driver.end(
                .closedHere(.superseded, isSame ? "a newer session of the same client" : "a newer instance of the client"))
        }
        guard self.admit() else {
            return .refuse(Close(.busy, "this server has reached its client limit (server.limits.clients)"))
        }
        return self.begin(peer)
    }

    /// Takes a slot for one more session; false if `limits.clients` is reached.
    func admit() -> Bool { self.admission.admit(limit: self.rules.maximumClients) }

    private func begin(_ peer: AuthenticatedPeer) -> SessionDecision {
        var rng = SystemRandomNumberGenerator()
        let driver = SessionDriver(side: .acceptor, configuration: self.rules.session, environment: self.environment)
        let session = ClientSession(
            id: WireID.random(using: &rng), peer: peer, secret: SessionSecret.generate(using: &rng), driver: driver,
            self.dependencies)
        self.add(session)
        session.announceServices()
        session.announcePeers()
        self.directory.challengeOtherInstances(of: session.name, installation: session.installation, instance: session.instance)
        self.dependencies.logger.info("client connected", metadata: session.logMetadata)
        return .begin(driver, id: session.id, secret: session.secret)
    }

    private func resume(_ request: ResumeRequest, _ peer: AuthenticatedPeer) -> SessionDecision {
        guard request.server == self.instance else { return .refuse(.otherInstance) }
        guard let session = self.byID[request.session], session.instance == peer.hello.instance, session.name == peer.hello.name,
            peer.provesSession(session.secret)
        else { return .refuse(.unknownSession) }
        guard peer.since >= session.linkedSince else { return .refuse(.overtaken) }
        session.driver.detachLink()
        session.resumed(by: peer)
        self.routes[session.name]?.localLinked()
        self.dependencies.logger.info("client resumed its session", metadata: session.logMetadata)
        return .resume(session.driver, id: session.id, secret: session.secret)
    }

    private func add(_ session: ClientSession) {
        session.onEnd = { [weak self] in self?.remove($0, $1) }
        self.byName[session.name] = session
        self.byID[session.id] = session
        self.missing.found(session.name)
        self.routes[session.name]?.localBegan(session.driver)
    }

    private func remove(_ session: ClientSession, _ end: SessionEnd) {
        self.byID[session.id] = nil
        if self.byName[session.name] === session {
            self.byName[session.name] = nil
            self.routes[session.name]?.localEnded()
        }
        self.admission.release()
        if end == .resumeExpired { self.missing.lost(session.name) }
    }

    /// Another server has a different instance of this client. Ends the session here unless it answers within a second.
    func challenge(_ client: String, instance: WireID) {
        guard let session = self.byName[client], session.instance == instance else { return }
        let asked = self.environment.now
        let end = { session.driver.end(.closedHere(.superseded, "another instance of the client is linked to another server")) }
        guard session.driver.isAttached else { return end() }
        session.driver.probe()
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            let answered = session.answeredPing.map { $0 >= asked } ?? false
            if !answered, !session.driver.isEnded { end() }
        }
    }

    /// Ends the session of a worker whose credential the cluster has revoked or replaced.
    func revoke(_ worker: String, tokenID: String) {
        guard let session = self.byName[worker], session.tokenID == tokenID else { return }
        session.driver.end(.closedHere(.forbidden, "the credential of \(worker) was revoked: join again with a new invitation"))
    }

    /// Ends the sessions that a reload has forbidden, and applies the new rules to the others.
    func applyRules(stillPermits: (_ tokenID: String, _ client: String) -> Bool) {
        for session in self.all {
            if let token = session.tokenID, !stillPermits(token, session.name) {
                session.driver.end(.closedHere(.forbidden, "the token of this session was removed"))
            } else if case .refused(let reason) = self.rules.policy.mayConnect(client: session.name) {
                session.driver.end(.closedHere(.forbidden, reason))
            } else {
                session.rulesChanged()
            }
        }
    }

    // MARK: Streams to clients

    /// The paths to a client whose home is this loop, wherever it is linked.
    func route(to client: String) -> ClientRoute { self.routes.route(to: client, session: self.byName[client]?.driver) }

    /// Opens a stream for a connection to a mapped port.
    func open(_ holder: PortHolder, for socket: StreamSocket, source: String) {
        let destination = Destination.exposure(client: holder.client, name: holder.exposure)
        let refused = { [refusals] in refusals.note($0, destination: destination, source: source, client: holder.client) }
        if let reason = self.byName[holder.client]?.registration.prohibition(of: holder.exposure) {
            socket.abandon()
            return refused(Refusal(.forbidden, reason))
        }
        self.route(to: holder.client).open(destination, for: socket, source: source, onRefusal: refused)
    }

    /// Rebinds ports whose holder may have changed, and tells the clients concerned.
    func portsChanged(_ ports: [UInt16]) {
        var exposures: [String: Set<String>] = [:]
        for port in ports {
            self.dependencies.ports.review(port)
            for holder in self.dependencies.ports.holders(concernedBy: port) {
                exposures[holder.client, default: []].insert(holder.exposure)
            }
        }
        for (client, names) in exposures.sorted(by: { $0.key < $1.key }) {
            self.byName[client]?.registration.portsChanged(of: names)
        }
    }

    // MARK: Handoff

    func freeze(into frozen: inout FrozenLoop) {
        self.isFrozen = true
        for session in self.all {
            if let driver = session.driver.freeze(closeFrame: .handoff) { frozen.clients.append((session.frozen, driver)) }
        }
    }

    /// Continues a session for which `admit` has given a slot.
    func thaw(_ client: FrozenClient, secret: SessionSecret, driver: SessionDriver) {
        self.add(ClientSession(thawing: client, secret: secret, driver: driver, self.dependencies))
        // The previous process may have been draining; this one is not.
        driver.undrain()
        driver.resumeAfterThaw()
    }
}

extension AccessPolicy {
    /// Whether a client of this name may have a session at all.
    func mayConnect(client name: String) -> AccessDecision {
        guard let entries = self.entries, !entries.contains(where: { $0.clients.matches(name) }) else { return .allowed }
        return .refused("no pattern under server.clients matches the client name \(name): add one for it")
    }
}
