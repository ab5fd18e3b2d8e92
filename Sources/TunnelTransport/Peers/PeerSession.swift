import Identity
import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Who uses a data session with a peer. Called on its event loop.
package protocol PeerSessionOwner: AnyObject {
    /// A server has said who it is, nothing is proved yet: nil to go on, else what it is told.
    func peerSession(_ session: PeerSession, meets peer: Hello) -> Close?
    /// A session stands and has a link in a moment: what is sent now is the first that the peer hears.
    func peerSession(_ session: PeerSession, began driver: SessionDriver)
    /// A link carries the session, the first or another.
    func peerSessionLinked(_ session: PeerSession)
    /// The link is gone; another is looked for.
    func peerSession(_ session: PeerSession, lostLink cause: LinkLoss)
    /// The session is over and its streams were reset; another is looked for.
    func peerSession(_ session: PeerSession, ended end: SessionEnd)
    /// A dial came to nothing; there will be another.
    func peerSession(_ session: PeerSession, cannotDial error: HandshakeError)
    /// The peer wants a stream: dial, then call `serve` or `refuse` of the driver.
    func peerSession(_ session: PeerSession, asks id: StreamID, for open: Open, on driver: SessionDriver)
    /// A whole message of the cluster.
    func peerSession(_ session: PeerSession, received message: ByteBuffer)
    /// Session control other than GOSSIP.
    func peerSession(_ session: PeerSession, received control: ControlMessage)
    func peerSession(_ session: PeerSession, heartbeat: HeartbeatReport)
}

extension PeerSessionOwner {
    package func peerSession(_ session: PeerSession, meets peer: Hello) -> Close? { nil }
    package func peerSession(_ session: PeerSession, heartbeat: HeartbeatReport) {}
}

/// The data session that this server dials to one peer from one event loop, for as long as it is wanted: dialled until it
/// stands, resumed when its link breaks, begun anew when it is over. Bound to its event loop.
package final class PeerSession {
    /// What a session is made with.
    package struct Setup {
        /// Where the peer is; asked for each dial. A name is resolved anew each time.
        package var address: () -> (host: String, port: Int)
        /// Asked for each dial, so that new credentials and a cluster founded meanwhile count.
        package var dialer: () -> PeerDialer
        package var configuration: SessionConfiguration
        package var environment: TransportEnvironment
        /// The index of this event loop among those of this server.
        package var loop: Int
        /// How long a session without a link is worth waiting for.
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
    /// Who answered last; nil until somebody has proved himself.
    package private(set) var peer: Hello?
    /// The peer said that it restarts: that nobody listens does not mean that it is gone, and its streams are worth a longer wait.
    package var isRestarting = false {
        didSet {
            if self.isRestarting != oldValue { self.driver?.setResumeWindow(self.resumeWindow) }
        }
    }
    private var resumeWindow: Duration { max(self.setup.resumeWindow, self.isRestarting ? Self.restartWindow : .zero) }
    /// How long servers wait for one that restarts.
    package static let restartWindow = Duration.seconds(15)
    private let setup: Setup
    private var rng: any RandomNumberGenerator
    private var redial = PeerRedial()
    private var current: SessionDriver?
    private var ticket: ResumeTicket?
    private var gossipChannel = GossipChannel()
    private var isDialing = false
    /// The next dial is for a new session, although there is one.
    private var isReplacementWanted = false
    /// A new session stands; the old one is being ended.
    private var isReplacing = false
    private var isStopped = false
    private var isDeclaredDead = false
    private var retry: Scheduled<Void>?

    /// - Parameter rng: for the waits between dials.
    package init(_ setup: Setup, owner: any PeerSessionOwner, rng: any RandomNumberGenerator) {
        self.setup = setup
        self.owner = owner
        self.rng = rng
    }

    /// The session, with or without a link; nil while there is none.
    package var driver: SessionDriver? { self.current.flatMap { $0.isEnded ? nil : $0 } }
    package var isUp: Bool { self.driver?.isAttached ?? false }
    /// Bytes of messages that wait, or are not complete yet.
    package var gossipBytes: Int { self.gossipChannel.heldBytes }

    /// Begins to dial.
    package func start() { self.dial() }

    /// Hands the session over, nil when there is none. To be stopped for good: nothing is said of it to the owner.
    package func freeze(closeFrame: Close) -> Frozen? {
        self.isStopped = true
        self.retry?.cancel()
        self.retry = nil
        self.owner = nil
        // The peer hears of it before the farewell.
        self.driver?.setResumeWindow(max(self.setup.resumeWindow, Self.restartWindow))
        guard let ticket, let driver = self.driver?.freeze(closeFrame: closeFrame) else { return nil }
        return Frozen(driver: driver, ticket: ticket, gossipChannel: self.gossipChannel.freeze())
    }

    /// A session between two processes.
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

    /// Goes on with a session of another process; `start` dials for its link.
    package func thaw(_ driver: SessionDriver, ticket: ResumeTicket, gossipChannel: GossipChannel.Frozen) {
        self.current = driver
        self.ticket = ticket
        self.gossipChannel = GossipChannel(thawing: gossipChannel)
        driver.delegate = self
        self.owner?.peerSession(self, began: driver)
        self.owner?.peerSession(self, lostLink: .broken("another process had it"))
        driver.resumeAfterThaw()
    }

    /// Sends a message of at most ``ClusterLimits/dataMessage`` bytes: in order, and over another link if this one breaks.
    /// False, and dropped, without a session or when too much waits already.
    package func send(_ message: ByteBuffer) -> Bool { self.driver?.gossip(message, by: &self.gossipChannel) ?? false }

    /// The cluster says that the peer is dead. A link on which it still answers knows better; otherwise the session ends, now or as
    /// soon as that link falls silent.
    package func peerIsDead() {
        self.isDeclaredDead = true
        guard let driver = self.driver, !driver.isResponsive else { return }
        driver.end(.peerGone)
    }

    /// The cluster says that the peer is there: it is dialled soon.
    package func peerIsAlive() {
        self.isDeclaredDead = false
        self.redial.resetBackoff()
        guard self.retry != nil else { return }
        self.after(self.redial.wait(using: &self.rng))
    }

    /// Says good-bye and dials no more. The owner hears nothing of it.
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
        self.setup.dialer().session(
            host: address.host, port: address.port, loop: self.setup.loop, ticket: resumed == nil ? nil : self.ticket,
            received: resumed?.received ?? 0, vet: { [weak self] in self?.meet($0) ?? nil }
        ) { [self] result in
            self.isDialing = false
            guard !self.isStopped else { return result.discard(for: resumed) }
            switch result {
            case .failure(let error): self.failed(error, resuming: resumed)
            case .success(let dialed):
                if let resumed { self.resume(resumed, dialed) } else { self.begin(dialed) }
            }
        }
    }

    private func meet(_ peer: Hello) -> Close? {
        guard !self.isStopped, let owner = self.owner else { return Close(.superseded, "the dial is of no use any more") }
        return owner.peerSession(self, meets: peer)
    }

    private func begin(_ dialed: DialedLink) {
        guard let secret = SessionSecret(dialed.welcome.secret) else {
            dialed.discard(Close(.protocolViolation, "a WELCOME without a secret"))
            return self.failed(.malformed(WireError(.malformed, "a WELCOME without a secret")), resuming: nil)
        }
        // Another instance has proved itself where the old one was: what that held is gone.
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
            // It ended while its dial was under way.
            driver.decline(dialed, Close(.superseded, "the session has ended"))
            return self.after(self.redial.wait(using: &self.rng))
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
            return driver.end(.violation(error))
        }
        // What came together with the WELCOME may have ended it again.
        guard driver === self.driver, driver.isAttached else { return }
        // One of another process of this server has the longer one of its restart.
        driver.setResumeWindow(self.resumeWindow)
        self.owner?.peerSessionLinked(self)
    }

    private func failed(_ error: HandshakeError, resuming driver: SessionDriver?) {
        self.owner?.peerSession(self, cannotDial: error)
        guard !self.isStopped else { return }
        guard let driver, driver === self.driver else { return self.after(self.redial.wait(using: &self.rng)) }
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
        guard let owner = self.owner else { return session.refuse(id, Refusal(.draining, "this server ends")) }
        owner.peerSession(self, asks: id, for: open, on: session)
    }

    package func session(_ session: SessionDriver, received message: ControlMessage) {
        guard session === self.current else { return }
        guard case .gossip(let gossip) = message else { return self.owner?.peerSession(self, received: message) ?? () }
        // Out of its place meanwhile: a violation ends the session within the call, and what follows from that replaces the lane.
        var gossipChannel = GossipChannel()
        swap(&gossipChannel, &self.gossipChannel)
        let whole = session.take(gossip, by: &gossipChannel)
        if session === self.driver { self.gossipChannel = gossipChannel }
        if let whole { self.owner?.peerSession(self, received: whole) }
    }

    package func session(_ session: SessionDriver, lostLink cause: LinkLoss) {
        guard session === self.current else { return }
        self.owner?.peerSession(self, lostLink: cause)
        // What the owner made of it may have ended the session.
        guard session === self.driver else { return }
        let wait = self.redial.lost(now: self.setup.environment.now, using: &self.rng)
        if wait == .zero { self.dial() } else { self.after(wait) }
    }

    package func session(_ session: SessionDriver, ended end: SessionEnd) {
        guard session === self.current else { return }
        // With all that it kept for a peer that is gone.
        self.current = nil
        self.ticket = nil
        self.gossipChannel = GossipChannel()
        self.owner?.peerSession(self, ended: end)
        guard !self.isReplacing, !self.isStopped else { return }
        self.after(self.redial.ended(now: self.setup.environment.now, using: &self.rng))
    }

    package func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        guard session === self.current else { return }
        if heartbeat.isLate, self.isDeclaredDead { return session.end(.peerGone) }
        self.owner?.peerSession(self, heartbeat: heartbeat)
    }
}

extension Result where Success == DialedLink, Failure == HandshakeError {
    /// Nobody wants the link any more that was dialled for `session`, nil for a new one.
    fileprivate func discard(for session: SessionDriver?) {
        guard case .success(let dialed) = self else { return }
        let closeFrame = Close(.superseded, "the dial is of no use any more")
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
