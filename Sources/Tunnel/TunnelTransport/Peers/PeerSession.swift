import Identity
import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Receives the events of a data session with a peer. Called on its event loop.
package protocol PeerSessionOwner: AnyObject {
    /// Called with a server's HELLO, which is not authenticated yet. Returns nil to continue, or the CLOSE to send.
    func peerSession(_ session: PeerSession, meets peer: Hello) -> Close?
    /// A session was created and is about to get its link. Messages sent now are the first that the peer receives.
    func peerSession(_ session: PeerSession, began driver: SessionDriver)
    /// A link was attached, initially or on a resume.
    func peerSessionLinked(_ session: PeerSession)
    /// The link was lost; it is redialled.
    func peerSession(_ session: PeerSession, lostLink cause: LinkLoss)
    /// The session ended and its streams were reset; a new one is dialled.
    func peerSession(_ session: PeerSession, ended end: SessionEnd)
    /// A dial failed; it is retried.
    func peerSession(_ session: PeerSession, cannotDial error: HandshakeError)
    /// The peer requests a stream: dial the target, then call the driver's `serve` or `refuse`.
    func peerSession(_ session: PeerSession, asks id: StreamID, for open: Open, on driver: SessionDriver)
    /// A complete cluster message.
    func peerSession(_ session: PeerSession, received message: ByteBuffer)
    /// Session control other than GOSSIP.
    func peerSession(_ session: PeerSession, received control: ControlMessage)
    func peerSession(_ session: PeerSession, heartbeat: HeartbeatReport)
}

extension PeerSessionOwner {
    package func peerSession(_ session: PeerSession, meets peer: Hello) -> Close? { nil }
    package func peerSession(_ session: PeerSession, heartbeat: HeartbeatReport) {}
}

/// Maintains the data session from one event loop to one peer until it is stopped: dials until it succeeds, resumes after a link
/// failure, and starts a new session when one ends. Bound to its event loop.
package final class PeerSession {
    package struct Setup {
        /// The peer's address. Called, and resolved, for each dial.
        package var address: () -> (host: String, port: Int)
        /// Called for each dial, to pick up new credentials and a newly bootstrapped cluster.
        package var dialer: () -> PeerDialer
        package var configuration: SessionConfiguration
        package var environment: TransportEnvironment
        /// The index of this event loop among those of this server.
        package var loop: Int
        /// How long a session waits for a new link.
        package var resumeWindow: Duration

        package init(
            address: @escaping () -> (host: String, port: Int), dialer: @escaping () -> PeerDialer,
            configuration: SessionConfiguration, environment: TransportEnvironment, loop: Int,
            resumeWindow: Duration = .seconds(5)
        ) {
            self.address = address
            self.dialer = dialer
            self.configuration = configuration
            self.configuration.resumeWindow = resumeWindow
            self.environment = environment
            self.loop = loop
            self.resumeWindow = resumeWindow
        }
    }

    package weak var owner: (any PeerSessionOwner)?
    /// The last authenticated peer; nil until there is one.
    package private(set) var peer: Hello?
    /// What authenticated the last link.
    package private(set) var credential: PeerCredential?
    /// The peer announced a restart, so a refused connection does not mean it is gone, and the resume window is longer.
    package var isRestarting = false {
        didSet {
            if self.isRestarting != oldValue { self.driver?.setResumeWindow(self.resumeWindow) }
        }
    }
    private var resumeWindow: Duration { max(self.setup.resumeWindow, self.isRestarting ? Self.restartWindow : .zero) }
    /// How long servers wait for a restarting peer.
    package static let restartWindow = Duration.seconds(15)
    private let setup: Setup
    private var rng: any RandomNumberGenerator
    private var redial = PeerRedial()
    private var current: SessionDriver?
    private var ticket: ResumeTicket?
    private(set) var gossipChannel = GossipChannel()
    private var isDialing = false
    /// The next dial is for a new session, although one exists.
    private var isReplacementWanted = false
    /// The old session is being ended because a new one is established.
    private var isReplacing = false
    private var isStopped = false
    private var isDeclaredDead = false
    private var retry: Scheduled<Void>?

    /// - Parameter rng: for backoff jitter.
    package init(_ setup: Setup, owner: any PeerSessionOwner, rng: any RandomNumberGenerator) {
        self.setup = setup
        self.owner = owner
        self.rng = rng
    }

    /// The session, with or without a link; nil while there is none.
    package var driver: SessionDriver? { self.current.flatMap { $0.isEnded ? nil : $0 } }
    package var isUp: Bool { self.driver?.isAttached ?? false }

    package func start() { self.dial() }

    /// Stops permanently, without notifying the owner, and returns the session for the handoff; nil if there is none.
    package func freeze(closeFrame: Close) -> Frozen? {
        self.isStopped = true
        self.retry?.cancel()
        self.retry = nil
        self.owner = nil
        // The peer must receive the longer window before the CLOSE.
        self.driver?.setResumeWindow(max(self.setup.resumeWindow, Self.restartWindow))
        guard let ticket, let driver = self.driver?.freeze(closeFrame: closeFrame) else { return nil }
        return Frozen(driver: driver, ticket: ticket, gossipChannel: self.gossipChannel.freeze())
    }

    /// The session's state during a handoff.
    package struct Frozen {
        package var driver: FrozenDriver
        package var ticket: ResumeTicket
        package var gossipChannel: GossipChannel.Frozen

        package init(driver: FrozenDriver, ticket: ResumeTicket, gossipChannel: GossipChannel.Frozen) {
            self.driver = driver
            self.ticket = ticket
            self.gossipChannel = gossipChannel
        }
    }

    /// Restores a session from the previous process; `start` dials its link.
    package func thaw(_ driver: SessionDriver, ticket: ResumeTicket, gossipChannel: GossipChannel.Frozen) {
        self.current = driver
        self.ticket = ticket
        self.gossipChannel = GossipChannel(thawing: gossipChannel)
        driver.delegate = self
        self.owner?.peerSession(self, began: driver)
        self.owner?.peerSession(self, lostLink: .broken("inherited from the previous process"))
        driver.resumeAfterThaw()
    }

    /// Sends a message of at most ``ClusterLimits/dataMessage`` bytes, in order and across link failures. Drops it and returns
    /// false without a session or if the queue is full.
    package func send(_ message: ByteBuffer) -> Bool { self.driver?.gossip(message, by: &self.gossipChannel) ?? false }

    /// Call when the cluster declares the peer dead. A responsive link overrides that; otherwise the session ends, now or as soon
    /// as its heartbeats go unanswered.
    package func peerIsDead() {
        self.isDeclaredDead = true
        guard let driver = self.driver, !driver.isResponsive else { return }
        driver.end(.peerGone)
    }

    /// Call when the cluster reports the peer alive. Resets the backoff.
    package func peerIsAlive() {
        self.isDeclaredDead = false
        self.redial.resetBackoff()
        guard self.retry != nil else { return }
        self.after(self.redial.wait(using: &self.rng))
    }

    /// Drops the link, and resumes the session over a new one with the current credentials.
    package func relink() {
        guard let driver = self.driver, driver.isAttached else { return }
        driver.detachLink()
        self.session(driver, lostLink: .broken("its credential is no longer accepted"))
    }

    /// Ends the session with `close` and stops dialling. The owner is not notified.
    package func stop(_ close: Close) {
        self.isStopped = true
        self.retry?.cancel()
        self.retry = nil
        self.owner = nil
        self.driver?.end(.closedHere(close.code, close.reason))
    }

    // MARK: Dialling

    private func dial() {
        guard !self.isDialing, !self.isStopped, !self.isUp else { return }
        self.retry?.cancel()
        self.retry = nil
        self.isDialing = true
        let resumed = self.isReplacementWanted ? nil : self.driver
        self.isReplacementWanted = false
        let address = self.setup.address()
        let dialer = self.setup.dialer()
        dialer.session(
            host: address.host, port: address.port, loop: self.setup.loop, ticket: resumed == nil ? nil : self.ticket,
            received: resumed?.received ?? 0, vet: { [weak self] in self?.meet($0) ?? nil }
        ) { [self] result in
            self.isDialing = false
            guard !self.isStopped else { return result.discard(for: resumed) }
            switch result {
            case .failure(let error): self.failed(error, resuming: resumed)
            case .success(let dialed):
                self.credential = dialer.peerCredential
                if let resumed { self.resume(resumed, dialed) } else { self.begin(dialed) }
            }
        }
    }

    private func meet(_ peer: Hello) -> Close? {
        guard !self.isStopped, let owner = self.owner else { return Close(.superseded, "the link is no longer needed") }
        return owner.peerSession(self, meets: peer)
    }

    private func begin(_ dialed: DialedLink) {
        guard let secret = SessionSecret(dialed.welcome.secret) else {
            dialed.discard(Close(.protocolViolation, "a WELCOME without a secret"))
            self.failed(.malformed(WireError(.malformed, "a WELCOME without a secret")), resuming: nil)
            return
        }
        // A new session is authenticated at this address, so the old one is gone.
        self.isReplacing = true
        self.driver?.end(.peerGone)
        self.isReplacing = false
        let driver = SessionDriver(
            side: .dialer, configuration: self.setup.configuration, environment: self.setup.environment)
        driver.delegate = self
        self.current = driver
        self.gossipChannel = GossipChannel()
        self.ticket = ResumeTicket(server: dialed.peer.instance, session: dialed.welcome.session, secret: secret)
        self.isRestarting = false
        driver.setResumeWindow(self.resumeWindow)
        self.owner?.peerSession(self, began: driver)
        self.carry(driver, dialed)
    }

    private func resume(_ driver: SessionDriver, _ dialed: DialedLink) {
        guard driver === self.driver else {
            // The session ended during the dial.
            driver.decline(dialed, Close(.superseded, "the session has ended"))
            self.after(self.redial.wait(using: &self.rng))
            return
        }
        self.carry(driver, dialed)
    }

    private func carry(_ driver: SessionDriver, _ dialed: DialedLink) {
        self.peer = dialed.peer
        self.redial.linked(now: self.setup.environment.now)
        do throws(WireError) {
            try driver.attach(dialed)
        } catch {
            driver.decline(dialed, Close(.protocolViolation, error.description))
            driver.end(.violation(error))
            return
        }
        // Frames that arrived with the WELCOME may have ended the session.
        guard driver === self.driver, driver.isAttached else { return }
        // A thawed session still has the longer resume window of the restart.
        driver.setResumeWindow(self.resumeWindow)
        self.owner?.peerSessionLinked(self)
    }

    private func failed(_ error: HandshakeError, resuming driver: SessionDriver?) {
        self.owner?.peerSession(self, cannotDial: error)
        guard !self.isStopped else { return }
        guard let driver, driver === self.driver else {
            self.after(self.redial.wait(using: &self.rng))
            return
        }
        let step = self.redial.failed(
            error.peerFailure, isRestarting: self.isRestarting, now: self.setup.environment.now, using: &self.rng)
        switch step {
        case .resume(let wait): self.after(wait)
        case .abandon: driver.end(.peerGone)
        case .replace:
            self.isReplacementWanted = true
            self.dial()
        }
    }

    private func after(_ wait: Duration) {
        guard !self.isStopped else { return }
        self.retry?.cancel()
        self.retry = self.setup.environment.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(wait.wholeNanoseconds)) {
            [weak self] in
            self?.retry = nil
            self?.dial()
        }
    }
}

extension PeerSession: GossipReceiver {
    package func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        guard let owner = self.owner else {
            session.refuse(id, Refusal(.draining, "this server is shutting down"))
            return
        }
        owner.peerSession(self, asks: id, for: open, on: session)
    }

    package func session(_ session: SessionDriver, received message: ControlMessage) {
        guard session === self.current else { return }
        guard case .gossip(let gossip) = message else {
            self.owner?.peerSession(self, received: message)
            return
        }
        // Work on a local copy: a violation ends the session within the call, which replaces `self.gossipChannel`.
        var gossipChannel = GossipChannel()
        swap(&gossipChannel, &self.gossipChannel)
        let whole = session.take(gossip, by: &gossipChannel)
        if session === self.driver { self.gossipChannel = gossipChannel }
        if let whole { self.owner?.peerSession(self, received: whole) }
    }

    package func session(_ session: SessionDriver, lostLink cause: LinkLoss) {
        guard session === self.current else { return }
        self.owner?.peerSession(self, lostLink: cause)
        // The owner may have ended the session.
        guard session === self.driver else { return }
        let wait = self.redial.lost(now: self.setup.environment.now, using: &self.rng)
        if wait == .zero { self.dial() } else { self.after(wait) }
    }

    package func session(_ session: SessionDriver, ended end: SessionEnd) {
        guard session === self.current else { return }
        // Release everything that was buffered for the peer.
        self.current = nil
        self.ticket = nil
        self.gossipChannel = GossipChannel()
        self.owner?.peerSession(self, ended: end)
        guard !self.isReplacing, !self.isStopped else { return }
        self.after(self.redial.ended(now: self.setup.environment.now, using: &self.rng))
    }

    package func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        guard session === self.current else { return }
        if heartbeat.isLate, self.isDeclaredDead {
            session.end(.peerGone)
            return
        }
        self.owner?.peerSession(self, heartbeat: heartbeat)
    }
}

extension Result where Success == DialedLink, Failure == HandshakeError {
    /// Closes a link that is no longer wanted. `session` is the one it was to resume, or nil for a new one.
    fileprivate func discard(for session: SessionDriver?) {
        guard case .success(let dialed) = self else { return }
        let closeFrame = Close(.superseded, "the link is no longer needed")
        if let session { session.decline(dialed, closeFrame) } else { dialed.discard(closeFrame) }
    }
}

extension HandshakeError {
    fileprivate var peerFailure: PeerRedial.Failure {
        switch (self.failure, self.heard?.code) {
        case (.resume, .notMe?): .otherInstance
        case (.resume, _): .unknownSession
        case (.authentication, _), (.forbidden, _), (.version, _): self.isRefusal ? .unknownSession : .other
        default: self.isConnectionRefused ? .connectionRefused : .other
        }
    }
}
