import ClusterAPI
import Daemon
import Identity
import Logging
import NIOCore
import Settings
import TunnelSession
import TunnelTransport
import TunnelWire

/// The client sessions of one event loop: admits, resumes and ends them, and opens streams to their clients. Bound to the loop.
final class SessionTable: ClientSessionProvider {
    let environment: TransportEnvironment
    /// A handoff is under way: a session that began now would be lost.
    private(set) var isFrozen = false
    private let instance: WireID
    private let admission: Admission
    private let refusals: RefusalLog
    private let dependencies: ClientSession.Dependencies
    private let names: NameTable
    private var byID: [WireID: ClientSession] = [:]
    private var reading = SessionReading()

    private var rules: ServerRules { self.dependencies.rules.current }
    private var directory: ClusterDirectory { self.dependencies.directory }
    private var routes: ClientRoutes { self.dependencies.routes }

    /// - Parameter instance: of this server.
    init(
        instance: WireID, admission: Admission, refusals: RefusalLog,
        environment: TransportEnvironment,
        _ dependencies: ClientSession.Dependencies
    ) {
        self.instance = instance
        self.admission = admission
        self.refusals = refusals
        self.environment = environment
        self.dependencies = dependencies
        self.names = NameTable(directory: dependencies.directory, environment: environment)
        dependencies.ports.onBindResult = { [weak self] in
            self?.session(named: $0.client)?.registration?.portSettled(of: $0.exposure)
        }
        dependencies.ports.onForbiddenSource = { holder, source in
            refusals.note(
                Refusal(.forbidden, "the source is not in allow_from"),
                destination: .exposure(client: holder.client, name: holder.exposure), source: source, client: holder.client)
        }
        dependencies.ports.onAccept = { [weak self] holder, socket, source in
            guard let self else { return socket.abandon() }
            self.open(holder, for: socket, source: source)
        }
    }

    /// Including backups; sorted by client name.
    var all: [ClientSession] { self.names.all }
    var unordered: some Sequence<ClientSession> { self.names.unordered }

    /// Including backups.
    func all(named name: String) -> [ClientSession] { self.names.sessions(named: name) }

    /// The session that holds the name.
    func session(named name: String) -> ClientSession? { self.names.holder(of: name) }

    /// Samples the sessions for the workers' history.
    /// - Parameter others: the clients to sample besides those with events; nil for all.
    func read(_ others: Set<String>?) -> SessionReading {
        var reading: SessionReading = self.reading
        self.reading = SessionReading()
        let sessions: [ClientSession] = others.map { reading.names.union($0).flatMap(self.all(named:)) } ?? Array(self.unordered)
        for sample in sessions.map({ $0.takeSample() }) {
            reading.samples.append(sample)
            // The end of a transfer is no event, so a session is followed until it is idle.
            if sample.traffic != WorkerHistory.Traffic() || sample.link?.streams ?? 0 > 0 { self.reading.note(sample.name) }
        }
        return reading
    }

    // MARK: Admission

    func session(for peer: AuthenticatedPeer) -> SessionDecision {
        let decision: SessionDecision = self.decide(on: peer)
        if case .refuse = decision { self.noteTurnedAway(peer.hello.name, tokenID: peer.token?.id) }
        return decision
    }

    func refusedAsOutdated(_ peer: AuthenticatedPeer) {
        let name: String = peer.hello.name
        self.noteTurnedAway(name, tokenID: peer.token?.id)
        // Only who may use the name can change what is known of it.
        guard case .success = self.dependencies.access.current.admit(name, tokenID: peer.token?.id, key: peer.token?.key) else {
            return
        }
        self.reading.note(
            ended: SessionSample(name: name, version: peer.hello.software, address: peer.address, isSeen: true, isOutdated: true))
    }

    private func noteTurnedAway(_ name: String, tokenID: String?) {
        guard let tokenID, let worker = self.dependencies.access.enrolment.worker(name) else { return }
        if worker.ephemeralSeconds != nil, worker.key(withID: tokenID) != nil { self.reading.turnedAway.insert(name) }
    }

    private func decide(on peer: AuthenticatedPeer) -> SessionDecision {
        let hello = peer.hello
        if self.isFrozen { return .refuse(.handoff) }
        switch self.dependencies.access.current.admit(hello.name, tokenID: peer.token?.id, key: peer.token?.key) {
        case .failure(let denial): return .refuse(Close(.forbidden, denial.reason))
        case .success(let credential):
            return hello.resume.map { self.resume($0, peer, credential) } ?? self.newSession(for: peer, credential)
        }
    }

    private func newSession(for peer: AuthenticatedPeer, _ credential: ClientCredential) -> SessionDecision {
        let hello = peer.hello
        if self.admission.isDraining { return .refuse(Close(.busy, "this server is draining")) }
        if let obstacle = self.admission.obstacle { return .refuse(Close(.busy, "this server is not ready: \(obstacle)")) }
        let sessions = self.all(named: hello.name)
        if let old = sessions.first(where: { $0.installation == hello.installation }) {
            guard peer.since >= old.linkedSince else { return .refuse(.overtaken) }
            let isSame = old.instance == hello.instance
            old.noteReplacement(by: peer)
            // Removed first, so that its end does not promote a backup.
            self.names.remove(old)
            old.driver.end(
                .closedHere(.superseded, isSame ? "a newer session of the same client" : "a newer instance of the client"))
        } else if sessions.count >= NameTable.sessionsPerName {
            // A client that keeps its state in memory leaves a session behind with every crash.
            guard let stale = sessions.first(where: { !$0.holdsName && !$0.driver.isAttached }) else {
                let reason = "the name \(hello.name) is in use by \(sessions.count) other installations: give each its own name"
                return .refuse(Close(.busy, reason))
            }
            stale.driver.end(.closedHere(.superseded, "too many installations use this name"))
        }
        guard self.admit() else {
            return .refuse(Close(.busy, "this server has reached its client limit (server.limits.clients)"))
        }
        return self.begin(peer, credential)
    }

    /// Takes a slot for one more session; false if `limits.clients` is reached.
    func admit() -> Bool { self.admission.admit(limit: self.rules.maximumClients) }

    private func begin(_ peer: AuthenticatedPeer, _ credential: ClientCredential) -> SessionDecision {
        var rng = SystemRandomNumberGenerator()
        let driver = SessionDriver(side: .acceptor, configuration: self.rules.session, environment: self.environment)
        let session = ClientSession(
            id: WireID.random(using: &rng), peer: peer, credential: credential, secret: SessionSecret.generate(using: &rng),
            driver: driver,
            self.dependencies)
        self.dependencies.logger.info("client connected", metadata: session.logMetadata)
        self.track(session)
        self.names.add(session)
        self.names.review(session.name, linking: session)
        session.announceServices()
        session.announcePeers()
        self.directory.challengeOtherInstances(of: session.name, installation: session.installation, instance: session.instance)
        return .begin(driver, id: session.id, secret: session.secret)
    }

    private func resume(_ request: ResumeRequest, _ peer: AuthenticatedPeer, _ credential: ClientCredential) -> SessionDecision {
        guard request.server == self.instance else { return .refuse(.otherInstance) }
        guard let session = self.byID[request.session], session.instance == peer.hello.instance, session.name == peer.hello.name,
            peer.provesSession(session.secret)
        else { return .refuse(.unknownSession) }
        guard peer.since >= session.linkedSince else { return .refuse(.overtaken) }
        if peer.hello.isLane {
            guard session.routing.nodeAddress != nil else { return .refuse(Close(.busy, "the session carries no packets")) }
            return .lane(of: session.driver, id: session.id, secret: session.secret)
        }
        session.noteReplacement(by: peer)
        session.driver.detachLink()
        session.resumed(by: peer, credential)
        self.names.review(session.name, linking: session)
        self.dependencies.logger.info("client resumed its session", metadata: session.logMetadata)
        return .resume(session.driver, id: session.id, secret: session.secret)
    }

    private func track(_ session: ClientSession) {
        session.onEnd = { [weak self] in self?.remove($0, $1) }
        session.onDrain = { [weak self] in self?.review($0.name) }
        session.onChange = { [weak self] in self?.reading.note($0.name) }
        self.reading.note(session.name)
        self.byID[session.id] = session
    }

    private func remove(_ session: ClientSession, _ end: SessionEnd) {
        self.byID[session.id] = nil
        if self.names.remove(session) { self.review(session.name) }
        self.admission.release()
        if case .closedHere(let code, _) = end, code != .superseded {
            self.noteTurnedAway(session.name, tokenID: session.tokenID)
        }
        var sample = session.takeSample()
        sample.isSeen = end != .resumeExpired
        sample.hasExpired = end == .resumeExpired
        self.reading.note(ended: sample)
    }

    private func review(_ name: String) { if !self.isFrozen { self.names.review(name) } }

    /// Call this every second.
    func tick() { if !self.isFrozen { self.names.tick() } }

    /// A client's registration on another server has changed.
    func ownersChanged(_ client: String) {
        self.reading.note(client)
        self.review(client)
        self.routes.ownersChanged(client)
    }

    /// Another server has a session for this name with a different instance. If the client has restarted, ends the session here
    /// unless it answers within a second. Otherwise that session is a backup.
    func challenge(_ client: String, instance: WireID) {
        guard let session = self.session(named: client), session.instance == instance else { return }
        let others = self.directory.holders(of: client).map(\.record)
        guard NameArbiter.isSuperseded(installation: session.installation, instance: instance, by: others) else {
            self.names.challenged(client)
            self.review(client)
            return
        }
        let asked = self.environment.now
        let end = { session.driver.end(.closedHere(.superseded, "another instance of the client is linked to another server")) }
        guard session.driver.isAttached else {
            end()
            return
        }
        session.driver.probe()
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            let answered = session.answeredPing.map { $0 >= asked } ?? false
            if !answered, !session.driver.isEnded { end() }
        }
    }

    /// Ends the sessions that would no longer be admitted.
    /// - Parameter clients: nil for all, whose streams, exposures and routes are then checked too.
    func reviewAccess(of clients: [String]?) {
        let access = self.dependencies.access.current
        for session in clients?.flatMap(self.all(named:)) ?? self.all where session.reviewCredential(access) && clients == nil {
            session.rulesChanged()
        }
    }

    // MARK: Streams to clients

    /// The paths to a client whose home is this loop, wherever it is linked.
    func route(to client: String) -> ClientRoute { self.routes.route(to: client, session: self.session(named: client)?.driver) }

    /// Opens a stream for a connection or a flow to a mapped port.
    func open(
        _ holder: PortHolder, for socket: any LocalEnd, source: String, fallback: StreamOpener.Fallback? = nil,
        onRefusal: @escaping () -> Void = {}
    ) {
        let destination = Destination.exposure(client: holder.client, name: holder.exposure)
        let refused: (Refusal) -> Void = { [refusals] in
            refusals.note($0, destination: destination, source: source, client: holder.client)
            onRefusal()
        }
        if let reason = self.session(named: holder.client)?.registration?.prohibition(of: holder.exposure) {
            socket.abandon()
            refused(Refusal(.forbidden, reason))
            return
        }
        self.route(to: holder.client).open(destination, for: socket, source: source, fallback: fallback, onRefusal: refused)
    }

    /// Rebinds ports whose holder may have changed, and tells the clients concerned.
    func portsChanged(_ ports: [ListenPort]) {
        var exposures: [String: Set<String>] = [:]
        var sharers: [PortHolder] = []
        for port in ports {
            self.dependencies.ports.review(port)
            for holder in self.dependencies.ports.holders(concernedBy: port) {
                exposures[holder.client, default: []].insert(holder.exposure)
                if self.rules.portShares.cover(port.number) { sharers.append(holder) }
            }
        }
        for (client, names) in exposures.sorted(by: { $0.key < $1.key }) {
            self.session(named: client)?.registration?.portsChanged(of: names)
        }
        // Another event loop may have the listener.
        for holder in sharers { self.session(named: holder.client)?.registration?.portSettled(of: holder.exposure) }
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
        let session = ClientSession(thawing: client, secret: secret, driver: driver, self.dependencies)
        self.track(session)
        self.names.add(thawed: session)
        // The previous process may have been draining; this one is not.
        driver.undrain()
        driver.resumeAfterThaw()
    }
}
