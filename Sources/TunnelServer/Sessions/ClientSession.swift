import Identity
import Logging
import NIOCore
import Settings
import Support
import TunnelTransport
import TunnelWire

/// One client's session on this server, with its exposures and routes. Bound to its event loop.
final class ClientSession: SessionDelegate {
    /// What all sessions of an event loop work with.
    struct Dependencies {
        let rules: Live<ServerRules>
        let services: ServiceRegistry
        let servers: ServerList
        let routing: RoutingTable
        let directory: ClusterDirectory
        let ports: LoopPorts
        let routes: ClientRoutes
        let logger: Logger
        /// Answers a client's OPEN.
        let serve: (StreamID, SessionDriver, Open, _ client: String) -> Void
    }

    let id: WireID
    let name: String
    let installation: WireID
    let instance: WireID
    let secret: SessionSecret
    let driver: SessionDriver
    let software: String
    let since: Timestamp
    /// Nil with a certificate.
    private(set) var tokenID: String?
    /// Nil with a token, and after a handoff until the client has presented it to this process.
    private(set) var certificate: VerifiedCertificate?
    private(set) var address: String
    /// When the handshake of its last link began.
    private(set) var linkedSince = NIODeadline.uptimeNanoseconds(0)
    let registration: Registration
    let routing: SessionRouting
    /// When the last PING that the client answered was sent.
    private(set) var answeredPing: Instant?
    /// After a handoff: until when relayed streams wait for the client to resume.
    private var awaitedUntil: Instant?
    var onEnd: (ClientSession, SessionEnd) -> Void = { _, _ in }
    private let dependencies: Dependencies

    private static let resumeTimeout = Duration.seconds(3)

    private init(
        id: WireID, client: Registration.Client, software: String, since: UInt64, isBoundToName: Bool, secret: SessionSecret,
        driver: SessionDriver, _ dependencies: Dependencies
    ) {
        self.id = id
        self.name = client.name
        self.installation = client.installation
        self.instance = client.instance
        self.address = client.address
        self.software = software
        self.since = Timestamp(milliseconds: Int64(clamping: since))
        self.secret = secret
        self.driver = driver
        self.dependencies = dependencies
        self.registration = Registration(
            of: client, since: since, driver: driver, rules: dependencies.rules, directory: dependencies.directory,
            ports: dependencies.ports, logger: dependencies.logger)
        self.routing = SessionRouting(
            client: client.name, isBoundToName: isBoundToName, driver: driver, rules: dependencies.rules,
            table: dependencies.routing, directory: dependencies.directory)
        driver.delegate = self
    }

    convenience init(
        id: WireID, peer: AuthenticatedPeer, secret: SessionSecret, driver: SessionDriver, _ dependencies: Dependencies
    ) {
        let hello = peer.hello
        self.init(
            id: id,
            client: Registration.Client(
                name: hello.name, installation: hello.installation, instance: hello.instance, address: peer.address),
            software: hello.software, since: WallClock.milliseconds, isBoundToName: peer.isBoundToName, secret: secret,
            driver: driver,
            dependencies)
        self.linked(by: peer)
    }

    /// Continues a session of the previous process.
    convenience init(thawing frozen: FrozenClient, secret: SessionSecret, driver: SessionDriver, _ dependencies: Dependencies) {
        self.init(
            id: frozen.session,
            client: Registration.Client(
                name: frozen.name, installation: frozen.installation, instance: frozen.instance, address: frozen.address),
            software: frozen.software, since: frozen.since, isBoundToName: frozen.isNode ?? false, secret: secret, driver: driver,
            dependencies)
        self.tokenID = frozen.tokenID
        self.awaitedUntil = driver.environment.now + Self.resumeTimeout
        self.routing.claim(RouteClaims(isNode: frozen.isNode ?? false, destinations: frozen.routes ?? []))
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

    /// Whether a relayed stream can be delivered to this client now.
    func state(for destination: Destination) -> StreamRouter.ClientState {
        if case .exposure(_, let exposure) = destination, let reason = self.registration.prohibition(of: exposure) {
            return .prohibited(reason)
        }
        if let until = self.awaitedUntil, until > self.driver.environment.now { return .awaited }
        return self.driver.isResponsive ? .responsive : .unreachable
    }

    /// A new link carries the session. It may use another token, so that rotating tokens keeps sessions.
    func resumed(by peer: AuthenticatedPeer) {
        self.linked(by: peer)
        self.awaitedUntil = nil
        self.routing.resumed(by: peer)
    }

    private func linked(by peer: AuthenticatedPeer) {
        self.address = peer.address
        self.linkedSince = peer.since
        self.tokenID = peer.token?.id
        self.certificate = peer.certificate
    }

    func announceServices() {
        let policy = self.dependencies.rules.current.policy
        let announcements = self.dependencies.services.snapshot
            .filter { policy.mayUse(service: $0.settings.name, client: self.name).isAllowed }
            .map {
                ServiceAnnouncement(name: $0.settings.name, isHealthy: $0.isHealthy, mayHedgeDial: $0.settings.hedgeDial)
            }
        self.driver.send(.services(Services(announcements)))
    }

    func announcePeers() { self.driver.send(.peers(self.dependencies.servers.peers)) }

    /// Asks the client to use another server for its new streams.
    func move(to server: String) { self.driver.send(.move(Move(server: server))) }

    /// Resets the streams, and withdraws the exposures and routes, that a reload has forbidden.
    func rulesChanged() {
        let policy = self.dependencies.rules.current.policy
        let offered = Set(self.dependencies.services.snapshot.map(\.settings.name))
        self.driver.resetStreams(.withdrawn) { destination, isRelayed in
            switch destination {
            case .service(let service):
                // A relayed stream uses the service of another server.
                !(isRelayed || offered.contains(service)) || !policy.mayUse(service: service, client: self.name).isAllowed
            case .exposure(_, let exposure): self.registration.prohibition(of: exposure) != nil
            case .address(let host, _): self.routing.isWithdrawn(host)
            }
        }
        self.announceServices()
        self.registration.applyAgain()
        self.routing.applyRules()
    }

    // MARK: SessionDelegate

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        self.dependencies.serve(id, session, open, self.name)
    }

    func session(_ session: SessionDriver, received message: ControlMessage) {
        if case .register(let register) = message { self.registration.apply(register) }
        if case .routes(let claims) = message { self.routing.received(claims, answering: self.dependencies.servers.clusterInfo) }
        if case .elsewhere(let services) = message { self.routing.healthyElsewhere = Set(services.names) }
    }

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) {
        self.dependencies.routes[self.name]?.localLost()
        self.dependencies.logger.info("client lost its link", metadata: self.logMetadata.merging(["cause": "\(cause)"]) { $1 })
    }

    func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        self.answeredPing = heartbeat.answeredPing
        self.dependencies.routes[self.name]?.localHeartbeat(heartbeat)
    }

    func session(_ session: SessionDriver, ended end: SessionEnd) {
        self.registration.close()
        self.routing.claim(RouteClaims())
        self.onEnd(self, end)
        self.dependencies.logger.info("client session ended", metadata: self.logMetadata.merging(["reason": "\(end)"]) { $1 })
    }
}

extension AuthenticatedPeer {
    /// Whether its credential proves its name: a certificate does, and so does a token that lists its clients.
    var isBoundToName: Bool { self.token?.isShared != true }
}
