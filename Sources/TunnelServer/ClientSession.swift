import Identity
import Logging
import NIOCore
import Settings
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// One client's session on this server: serves its streams to services, keeps its mapped ports. Bound to its loop.
final class ClientSession: SessionDelegate {
    let id: WireID
    let name: String
    let installation: WireID
    let instance: WireID
    let secret: SessionSecret
    let driver: SessionDriver
    let software: String
    let since: Timestamp
    /// The token it used, nil with a certificate.
    private(set) var tokenID: String?
    /// The certificate it used. Nil with a token, and after a handoff until the client has shown it to this process.
    private(set) var certificate: VerifiedCertificate?
    private(set) var address: String
    /// When the handshake of its last link began.
    private(set) var linkedSince = NIODeadline.uptimeNanoseconds(0)
    private let registration: Registration
    let routing: SessionRouting
    /// When the last PING that the client answered had been sent.
    private(set) var answeredPing: Instant?
    private unowned let loop: ServerLoop

    private var context: ServerContext { self.loop.context }

    init(id: WireID, peer: AuthenticatedPeer, secret: SessionSecret, driver: SessionDriver, loop: ServerLoop) {
        self.id = id
        self.name = peer.hello.name
        self.installation = peer.hello.installation
        self.instance = peer.hello.instance
        self.software = peer.hello.software
        self.tokenID = peer.token?.id
        self.certificate = peer.certificate
        self.address = peer.address
        self.linkedSince = peer.since
        self.secret = secret
        self.driver = driver
        self.loop = loop
        self.since = Timestamp.now()
        self.registration = Registration(
            of: Registration.Client(
                name: self.name, installation: self.installation, instance: self.instance, address: peer.address),
            since: WallClock.milliseconds, driver: driver, loop: loop)
        self.routing = SessionRouting(client: self.name, isBoundToName: peer.isBoundToName, driver: driver, context: loop.context)
        driver.delegate = self
    }

    /// Goes on with a session of another process.
    init(thawing frozen: FrozenClient, secret: SessionSecret, driver: SessionDriver, loop: ServerLoop) {
        self.id = frozen.session
        self.name = frozen.name
        self.installation = frozen.installation
        self.instance = frozen.instance
        self.software = frozen.software
        self.tokenID = frozen.tokenID
        self.address = frozen.address
        self.secret = secret
        self.driver = driver
        self.loop = loop
        self.since = Timestamp(milliseconds: Int64(clamping: frozen.since))
        self.registration = Registration(
            of: Registration.Client(
                name: frozen.name, installation: frozen.installation, instance: frozen.instance, address: frozen.address),
            since: frozen.since, driver: driver, loop: loop)
        self.routing = SessionRouting(
            client: frozen.name, isBoundToName: frozen.isNode ?? false, driver: driver, context: loop.context)
        self.routing.claim(RouteClaims(isNode: frozen.isNode ?? false, destinations: frozen.routes ?? []))
        driver.delegate = self
        self.awaitedUntil = loop.environment.now + Self.absence
        if let version = frozen.version { self.registration.thaw(frozen.exposures, version: version) }
    }

    /// For the next process.
    var frozen: FrozenClient {
        FrozenClient(
            session: self.id, name: self.name, installation: self.installation, instance: self.instance,
            secret: self.secret.reveal(), software: self.software, tokenID: self.tokenID, address: self.address,
            since: UInt64(clamping: self.since.milliseconds), version: self.registration.frozenVersion,
            exposures: self.registration.frozenExposures, isNode: self.routing.allowed.isNode,
            routes: self.routing.allowed.destinations)
    }

    var logMetadata: Logger.Metadata {
        var metadata: Logger.Metadata = [
            "client": "\(self.name)", "address": "\(self.address)", "instance": "\(self.instance)",
            "token": "\(self.tokenID ?? "certificate")",
        ]
        metadata["serial"] = self.certificate.map { "\($0.serial)" }
        return metadata
    }

    /// Another process had its link, and the client has not come back yet; until when it is worth waiting for.
    private(set) var awaitedUntil: Instant?
    /// How long a client is waited for after its session was taken over.
    private static let absence = Duration.seconds(3)

    /// Whether a stream that another server passes on can be given to this client now.
    func state(for destination: Destination) -> StreamRouter.ClientState {
        if case .exposure(_, let exposure) = destination, let reason = self.prohibition(of: exposure) {
            return .prohibited(reason)
        }
        if let until = self.awaitedUntil, until > self.loop.environment.now { return .awaited }
        return self.driver.isResponsive ? .responsive : .unreachable
    }

    /// What it has registered, by name.
    var exposures: [Registration.Entry] { self.registration.entries }

    /// Why one of them is not in force here.
    func problem(of entry: Registration.Entry) -> String? { self.registration.problem(of: entry) }

    /// The ports of these exposures belong to somebody else than before, perhaps.
    func portsChanged(of exposures: Set<String>) { self.registration.portsChanged(of: exposures) }

    /// It is known whether the port of an exposure could be bound here.
    func portSettled(of exposure: String) { self.registration.portSettled(of: exposure) }

    /// Why the client may not expose this; nil: it may.
    func prohibition(of exposure: String) -> String? { self.registration.prohibition(of: exposure) }

    /// A new link carries it. The token may be another: whoever rotates tokens keeps the sessions.
    func resumed(by peer: AuthenticatedPeer) {
        self.address = peer.address
        self.linkedSince = peer.since
        self.tokenID = peer.token?.id
        self.certificate = peer.certificate
        self.awaitedUntil = nil
        self.routing.resumed(by: peer)
    }

    func announceServices() {
        let policy = self.context.currentRules.policy
        let announcements = self.context.services.snapshot
            .filter { policy.mayUse(service: $0.settings.name, client: self.name).isAllowed }
            .map {
                ServiceAnnouncement(name: $0.settings.name, isHealthy: $0.isHealthy, mayHedgeDial: $0.settings.hedgeDial)
            }
        self.driver.send(.services(Services(announcements)))
    }

    /// Tells the client which servers there are.
    func announcePeers() { self.driver.send(.peers(self.context.peers)) }

    /// Asks the client to use another server for its new streams.
    func move(to server: String) { self.driver.send(.move(Move(server: server))) }

    /// The configuration changed: what is no longer allowed ends.
    func rulesChanged() {
        let policy = self.context.currentRules.policy
        let offered = Set(self.context.services.snapshot.map(\.settings.name))
        self.driver.resetStreams(.withdrawn) { destination, isPassedOn in
            switch destination {
            case .service(let service):
                // Another server offers what is passed on.
                !(isPassedOn || offered.contains(service)) || !policy.mayUse(service: service, client: self.name).isAllowed
            case .exposure(_, let exposure): self.prohibition(of: exposure) != nil
            case .address(let host, _): self.routing.isWithdrawn(host)
            }
        }
        self.announceServices()
        self.registration.applyAgain()
        self.routing.applyRules()
    }

    /// No new streams: those there are may finish until the deadline.
    func drain(deadline: Duration) {
        self.driver.drain(deadline: deadline, reason: "the server is draining")
    }

    /// The drain was called off.
    func undrain() { self.driver.undrain() }

    // MARK: SessionDelegate

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        self.loop.dispatcher.serve(id, of: session, open, forClient: self.name)
    }

    func session(_ session: SessionDriver, received message: ControlMessage) {
        if case .register(let register) = message { self.registration.apply(register) }
        if case .routes(let claims) = message { self.routing.received(claims) }
        if case .elsewhere(let services) = message { self.routing.healthyElsewhere = Set(services.names) }
    }

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) {
        self.loop.routes[self.name]?.localLost()
        self.context.logger.info("client lost its link", metadata: self.logMetadata.merging(["cause": "\(cause)"]) { $1 })
    }

    func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        self.answeredPing = heartbeat.answeredPing
        self.loop.routes[self.name]?.localHeartbeat(heartbeat)
    }

    func session(_ session: SessionDriver, ended end: SessionEnd) {
        self.registration.close()
        self.routing.claim(RouteClaims())
        self.loop.forget(self)
        if end == .resumeExpired { self.context.missing.lost(self.name) }
        self.context.logger.info("client session ended", metadata: self.logMetadata.merging(["reason": "\(end)"]) { $1 })
    }
}
