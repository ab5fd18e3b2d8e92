import AdminModel
import Identity
import Logging
import NIOCore
import Settings
import Support
import TLSProviders
import TunnelSession
import TunnelTransport
import TunnelWire

/// Receives a connection's events and makes its policy decisions. Called on the event loop.
protocol ServerConnectionOwner: AnyObject {
    /// A server has identified itself but not yet authenticated. Return nil to continue, or the close frame to send.
    func connection(_ connection: ServerConnection, meets peer: Hello) -> Close?
    /// The first dial failed; the connection is finished.
    func connection(_ connection: ServerConnection, failed error: HandshakeError)
    /// A new session is about to get its link. Anything sent now reaches the server first.
    func connection(_ connection: ServerConnection, began session: SessionDriver)
    /// A session was inherited from the previous process; it has no link yet.
    func connection(_ connection: ServerConnection, thawed session: SessionDriver, _ services: Services)
    /// The session was resumed on a new link.
    func connectionResumed(_ connection: ServerConnection)
    func connection(_ connection: ServerConnection, lostLink cause: LinkLoss)
    /// A dial to resume the session failed; retries continue.
    func connection(_ connection: ServerConnection, cannotResume error: HandshakeError)
    /// The session has ended. So has the connection, unless a new session replaces it (`isReplaced`).
    func connection(_ connection: ServerConnection, ended end: SessionEnd, isReplaced: Bool)
    func connection(_ connection: ServerConnection, asks id: StreamID, for open: Open, on session: SessionDriver)
    func connection(_ connection: ServerConnection, received message: ControlMessage)
    func connection(_ connection: ServerConnection, heartbeat: HeartbeatReport)
    /// Other endpoints of the same server, and the new addresses of its name if that has moved.
    func otherEndpoints(of connection: ServerConnection) -> (aliases: [Endpoint], moved: [Endpoint])
}

/// A session with one server: dials for it once, and again each time its link breaks, until the session is over. Bound
/// to its event loop.
final class ServerConnection {
    let endpoint: Endpoint
    weak var owner: (any ServerConnectionOwner)?
    /// Identifies the session to the stream opener.
    var path: PathID?
    /// The services that the server announced; nil until it has.
    var announced: Services?
    /// Why the server treats this session as a backup; nil if it does not.
    var backupReason: String?
    /// The server's latest report on the Kubernetes cluster and on its dead peers.
    var nodeInfo: NodeInfo?
    var reportedDead: Set<String>?
    /// The last such report sent on this link.
    var healthyElsewhere = HealthyElsewhere([])
    /// From the HELLO of the latest link.
    private(set) var supportsRouting = false
    /// Heartbeats go unanswered, or the link was dropped for that and there is no new one.
    private(set) var isSilent = false
    /// Nil until a server has authenticated.
    private(set) var peer: ServerIdentity?
    /// The name of the server whose session is being replaced.
    private(set) var replacedServer: String?
    /// The state last shown in status, and when it was first observed.
    private var shown: (state: LinkStatus.State, since: Timestamp) = (.down, .now())
    /// The server announced a handoff, which is worth waiting longer for than other link losses.
    private(set) var isServerRestarting = false
    /// Why there is no link; nil while there is one.
    private(set) var downReason: String? = "dialling"
    private var isFrozen = false
    /// The server's current address: `endpoint`, unless the session has followed a DNS change.
    private(set) var currentEndpoint: Endpoint
    /// The server's certificate, if a CA signed it.
    private(set) var certificate: VerifiedCertificate?
    private let environment: TransportEnvironment
    private let configuration: SessionConfiguration
    private let dialer: () -> LinkDialer
    private let logger: Logger
    private var plan = ResumePlan()
    private var driver: SessionDriver?
    private var ticket: ResumeTicket?
    private var isDialing = false
    /// Failed dials since the link was lost.
    private var failedResumes = 0
    /// A new session is established, and the old one is being ended.
    private var isReplacing = false
    private var isOver = false
    private var retry: Scheduled<Void>?
    private var retryAt: Instant?

    /// - Parameter dialer: called for each dial, so that reloaded credentials take effect.
    init(
        endpoint: Endpoint, configuration: SessionConfiguration,
        environment: TransportEnvironment, logger: Logger, dialer: @escaping () -> LinkDialer
    ) {
        self.endpoint = endpoint
        self.currentEndpoint = endpoint
        self.configuration = configuration
        self.environment = environment
        self.logger = logger
        self.dialer = dialer
    }

    /// The session, with or without a link; nil while there is none.
    var session: SessionDriver? { self.driver.flatMap { $0.isEnded ? nil : $0 } }
    var isUp: Bool { self.session?.isAttached ?? false }

    /// The services announced, by name: whether each is healthy; nil until there was an announcement.
    var services: [String: Bool]? {
        self.announced.map { announced in
            Dictionary(announced.services.map { ($0.name, $0.isHealthy) }, uniquingKeysWith: { first, _ in first })
        }
    }

    func start() { self.dialFresh(at: self.currentEndpoint) }

    // MARK: Handoff

    /// Freezes the session; nil if there is none. Does not notify the owner.
    func freeze(closeFrame: Close) -> (about: FrozenLink, driver: FrozenDriver)? {
        self.isOver = true
        self.isFrozen = true
        self.retry?.cancel()
        self.owner = nil
        guard let peer, let ticket, let driver = self.driver?.freeze(closeFrame: closeFrame) else { return nil }
        return (FrozenLink(to: self.endpoint, peer, ticket, announced: self.announced), driver)
    }

    /// Adopts a session of the previous process and dials to resume it.
    func thaw(_ frozen: FrozenLink, _ ticket: ResumeTicket, _ driver: SessionDriver) {
        self.peer = frozen.peer
        self.ticket = ticket
        self.driver = driver
        self.downReason = "reconnecting after a handoff"
        driver.delegate = self
        self.owner?.connection(self, thawed: driver, frozen.services)
        driver.resumeAfterThaw()
        self.dialResume()
    }

    /// Records the current state and returns when it was entered.
    func entered(_ state: LinkStatus.State) -> Timestamp {
        if self.shown.state != state { self.shown = (state, .now()) }
        return self.shown.since
    }

    /// Closes the session and stops dialling.
    func stop(_ code: CloseCode, _ reason: String) {
        self.isOver = true
        self.retry?.cancel()
        self.owner = nil
        self.driver?.end(.closedHere(code, reason))
    }

    /// Called when a connection is waiting for a session. Brings a distant retry forward, still with jitter.
    func hurry() {
        // Only a distant one: with many waiting connections, a near retry would be postponed forever.
        guard self.session != nil, let retryAt = self.retryAt, retryAt > self.environment.now + .milliseconds(500) else { return }
        self.after(.milliseconds(Int64.random(in: 100...500))) { $0.dialResume() }
    }

    // MARK: Dialling

    private func dialFresh(at target: Endpoint) {
        guard !self.isDialing, !self.isOver else { return }
        self.isDialing = true
        let vet: (Hello) -> Close? = { [weak self] peer in
            // A dial may outlive its session, and another session may exist by then.
            guard let self, !self.isOver, let owner = self.owner else {
                return Close(.superseded, "the connection is no longer needed")
            }
            // At another address, only a new process of the same server proves that the session is gone.
            guard target == self.currentEndpoint || peer.installation == self.peer?.installation else {
                return Close(.superseded, "the client is looking for another server")
            }
            return owner.connection(self, meets: peer)
        }
        self.dialer().through(target.entry).dial(host: target.dialAddress.host, port: target.dialAddress.port, vet: vet) {
            result in
            self.isDialing = false
            switch result {
            case .success(let dialed):
                self.currentEndpoint = target
                self.begin(dialed)
            case .failure(let error): self.freshFailed(error)
            }
        }
    }

    private func freshFailed(_ error: HandshakeError) {
        guard !self.isOver else { return }
        self.downReason = error.detail
        // The session that this dial would have replaced is still waiting to be resumed.
        if self.session != nil { return self.resumeFailed(error, .other) }
        self.isOver = true
        self.owner?.connection(self, failed: error)
    }

    private func begin(_ dialed: DialedLink) {
        guard !self.isOver else { return dialed.discard(Close(.shutdown, "the client is stopping")) }
        guard let secret = SessionSecret(dialed.welcome.secret) else {
            dialed.discard(Close(.protocolViolation, "a WELCOME without a secret"))
            return self.freshFailed(.malformed(WireError(.malformed, "a WELCOME without a secret")))
        }
        // A new instance has authenticated in place of the old one, whose state is gone.
        self.isReplacing = true
        self.replacedServer = self.peer?.name
        self.driver?.end(.peerGone)
        self.isReplacing = false
        let driver = SessionDriver(side: .dialer, configuration: self.configuration, environment: self.environment)
        driver.delegate = self
        self.driver = driver
        self.ticket = ResumeTicket(server: dialed.peer.instance, session: dialed.welcome.session, secret: secret)
        (self.announced, self.backupReason) = (nil, nil)
        self.linkIsUp(dialed, "connected to server")
        // Before attaching the link: the server's announcements may have arrived together with its WELCOME.
        self.owner?.connection(self, began: driver)
        self.carry(dialed, on: driver)
    }

    private func dialResume() {
        guard !self.isDialing, !self.isOver, let driver = self.session, let ticket = self.ticket else { return }
        self.isDialing = true
        let connectTimeout = ResumePlan.connectTimeout(roundTrip: driver.snapshot().roundTrip)
        // One route to the server may be down while another works.
        let (aliases, moved) = self.owner?.otherEndpoints(of: self) ?? ([], [])
        let targets = [self.currentEndpoint] + moved + aliases.filter { $0 != self.currentEndpoint && !moved.contains($0) }
        let turn = self.failedResumes % targets.count
        let target = targets[turn]
        self.dialer().through(target.entry).dial(
            host: target.dialAddress.host, port: target.dialAddress.port, ticket: ticket, received: driver.received,
            timeout: .nanoseconds(connectTimeout.wholeNanoseconds)
        ) { result in
            self.isDialing = false
            guard !self.isOver, !driver.isEnded else {
                if case .success(let dialed) = result { driver.decline(dialed, Close(.superseded, "the session has ended")) }
                return
            }
            switch result {
            case .success(let dialed):
                if moved.contains(target) { self.currentEndpoint = target }
                self.linkIsUp(dialed, "session resumed")
                self.carry(dialed, on: driver)
                if self.isUp { self.owner?.connectionResumed(self) }
            case .failure(let error):
                // The name's old address may now be another host's, so try the new ones before trusting this failure.
                if turn == 0, self.failedResumes == 0, !moved.isEmpty {
                    self.failedResumes = 1
                    return self.resumeFailed(error, .other)
                }
                // Two consecutive refusals at its own address mean that the process is gone, so retry the same address.
                if turn != 0 || !error.isConnectionRefused { self.failedResumes += 1 }
                // The server may have restarted when it moved, as a pod does.
                if moved.contains(target), error.resumeFailure == .otherInstance { return self.dialFresh(at: target) }
                // Another address may be another host by now, whose answer says nothing about the session.
                self.resumeFailed(error, turn == 0 ? error.resumeFailure : .other)
            }
        }
    }

    /// Tells the server that the client has abandoned the session while disconnected; until then its streams look alive
    /// there. Retries until `deadline`, or until `isWanted` returns false.
    func announceEnd(until deadline: Instant, isWanted: @escaping () -> Bool) {
        guard let driver, let ticket, isWanted(), self.environment.now < deadline else { return }
        self.dialer().through(self.currentEndpoint.entry).dial(
            host: self.currentEndpoint.dialAddress.host, port: self.currentEndpoint.dialAddress.port, ticket: ticket,
            received: driver.received,
            timeout: .nanoseconds(ResumePlan.connectTimeout(roundTrip: nil).wholeNanoseconds)
        ) { result in
            switch result {
            case .success(let dialed): driver.decline(dialed, Close(.superseded, "the client has abandoned the session"))
            case .failure(let error):
                var rng = SystemRandomNumberGenerator()
                guard case .resume(let wait) = self.plan.failed(error.resumeFailure, using: &rng) else { return }
                // Captures `self` strongly: nothing else retains this connection.
                self.environment.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(wait.wholeNanoseconds)) {
                    self.announceEnd(until: deadline, isWanted: isWanted)
                }
            }
        }
    }

    private func resumeFailed(_ error: HandshakeError, _ failure: ResumePlan.Failure) {
        var rng = SystemRandomNumberGenerator()
        self.downReason = error.detail
        let step = self.plan.failed(failure, using: &rng)
        if step != .replace { self.owner?.connection(self, cannotResume: error) }
        switch step {
        case .resume(let wait): self.after(wait) { $0.dialResume() }
        case .abandon: self.driver?.end(.peerGone)
        case .replace: self.dialFresh(at: self.currentEndpoint)
        }
    }

    private func carry(_ dialed: DialedLink, on driver: SessionDriver) {
        do throws(WireError) {
            try driver.attach(dialed)
        } catch {
            driver.decline(dialed, Close(.protocolViolation, error.description))
            driver.end(.violation(error))
        }
    }

    private func linkIsUp(_ dialed: DialedLink, _ event: Logger.Message) {
        self.plan.connected(now: self.environment.now)
        self.failedResumes = 0
        self.peer = ServerIdentity(dialed.peer)
        self.certificate = dialed.certificate
        self.isServerRestarting = false
        (self.supportsRouting, self.isSilent, self.reportedDead) = (dialed.peer.supportsRouting, false, nil)
        self.healthyElsewhere = HealthyElsewhere([])
        self.downReason = nil
        self.logger.notice(
            event,
            metadata: [
                "server": "\(dialed.peer.name)", "address": "\(dialed.remoteAddress)", "version": "\(dialed.peer.software)",
            ])
    }

    private func after(_ wait: Duration, _ body: @escaping (ServerConnection) -> Void) {
        self.retry?.cancel()
        self.retryAt = self.environment.now + wait
        self.retry = self.environment.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(wait.wholeNanoseconds)) {
            [weak self] in
            guard let self else { return }
            self.retry = nil
            self.retryAt = nil
            body(self)
        }
    }
}

extension ServerConnection: SessionDelegate {
    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        // Left unanswered, the open is handed over and the next process answers it.
        if self.isFrozen { return }
        guard let owner = self.owner else { return session.refuse(id, Refusal(.draining, "the client is stopping")) }
        owner.connection(self, asks: id, for: open, on: session)
    }

    func session(_ session: SessionDriver, received message: ControlMessage) {
        self.owner?.connection(self, received: message)
    }

    func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        self.isSilent = heartbeat.isLate
        self.owner?.connection(self, heartbeat: heartbeat)
    }

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) {
        self.downReason = cause.description
        self.isSilent = cause == .silent
        if case .closedByPeer(let close) = cause { self.isServerRestarting = close.code == .restarting }
        self.logger.notice(
            "link lost; resuming the session", metadata: ["server": "\(self.peer?.name ?? "")", "cause": "\(cause.description)"])
        self.owner?.connection(self, lostLink: cause)
        let pause = self.plan.lost(now: self.environment.now)
        if pause == .zero { self.dialResume() } else { self.after(pause) { $0.dialResume() } }
    }

    func session(_ session: SessionDriver, ended end: SessionEnd) {
        guard session === self.driver, !self.isOver else { return }
        self.downReason = end.description
        let isReplaced = self.isReplacing
        self.isOver = !isReplaced
        self.retry?.cancel()
        self.logger.warning(
            "session ended; its streams were reset", metadata: ["server": "\(self.peer?.name ?? "")", "reason": "\(end)"])
        self.owner?.connection(self, ended: end, isReplaced: isReplaced)
    }
}

extension HandshakeError {
    fileprivate var resumeFailure: ResumePlan.Failure {
        switch (self.failure, self.heard?.code) {
        case (.resume, .notMe?): .otherInstance
        case (.resume, _): .unknownSession
        // Rejecting the host that answered says nothing about the server that has the session.
        case (.authentication, _), (.forbidden, _), (.version, _): self.isRefusal ? .unknownSession : .other
        default: self.isConnectionRefused ? .connectionRefused : .other
        }
    }
}
