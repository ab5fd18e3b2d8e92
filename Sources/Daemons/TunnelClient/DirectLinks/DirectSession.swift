import Identity
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// A session with another worker. It carries only packets, which are never replayed, so it ends with its link.
final class DirectSession: SessionDelegate {
    enum State: Equatable {
        /// The link's addresses have not been checked yet. Can transition to: firstLoopTest, usable.
        case attaching
        /// Can transition to: usable.
        case firstLoopTest
        /// `mayLoop` is set if the link leaves by another interface than the server links. Can transition to: repeatedLoopTest.
        case usable(mayLoop: Bool)
        /// Can transition to: usable.
        case repeatedLoopTest
    }

    enum End {
        case thisWorker
        case otherWorker
    }

    let driver: SessionDriver
    let side: SessionSide
    /// The pair key that authenticated it.
    let key: [UInt8]
    /// An acceptor sends these in its WELCOME, and a lane presents them.
    let id: WireID
    let secret: SessionSecret
    let since: Instant = .now
    /// Nil until the link is attached.
    var addresses: AddressPair?
    private(set) var state: State = .attaching
    /// The ends whose `prefer_networks` have the link.
    var preferredBy: Set<End> = []
    /// When it last carried packets, roughly.
    private(set) var lastUsed: Instant = .now
    private var receivedBytesAtLastUse = 0
    /// This counts packets, and no signals.
    private(set) var receivedBytes: Int = 0
    var onEnd: ((SessionEnd) -> Void)?
    var onRoundTrip: ((Duration) -> Void)?
    private(set) var roundTrip: Duration?
    private var taken: (sent: UInt64, received: UInt64) = (0, 0)

    init(side: SessionSide, key: [UInt8], configuration own: SessionConfiguration, environment: TransportEnvironment) {
        var configuration: SessionConfiguration = own
        configuration.announcesHeartbeat = true
        configuration.takesSlowerHeartbeat = true
        self.driver = SessionDriver(side: side, configuration: configuration, environment: environment)
        self.side = side
        self.key = key
        var rng = SystemRandomNumberGenerator()
        self.id = .random(using: &rng)
        self.secret = .generate(using: &rng)
        self.driver.delegate = self
    }

    /// Whether both ends have dialled it at once. Such a link cannot have a lane.
    /// - Parameter port: where this worker listens.
    func isPunched(besides port: Int) -> Bool {
        self.side == .dialer ? self.driver.dialLane == nil : self.driver.socketAddresses?.local.port != port
    }

    /// Nil until it has been found free of a loop.
    var link: PathChooser.Link? {
        guard let addresses else { return nil }
        let condition: PathChooser.Link.Condition
        switch self.state {
        case .attaching, .firstLoopTest: return nil
        case .repeatedLoopTest: condition = .beingTested
        case .usable: condition = self.driver.isReadyForPackets ? .answering : .silent
        }
        return PathChooser.Link(addresses: addresses, condition: condition, roundTrip: self.roundTrip)
    }

    func beginLoopTest() { self.state = self.state == .attaching ? .firstLoopTest : .repeatedLoopTest }

    func markUsable() { self.state = .usable(mayLoop: self.state != .attaching) }

    /// Updates `lastUsed` if it has sent or received packets since the last call.
    func noteUse(hasSent: Bool, now: Instant) {
        guard hasSent || self.receivedBytes != self.receivedBytesAtLastUse else { return }
        self.lastUsed = now
        self.receivedBytesAtLastUse = self.receivedBytes
    }

    func count(received packets: [Packet]) {
        for packet in packets where !packet.isSignal {
            self.receivedBytes += packet.payload.readableBytes
        }
    }

    /// Adds the bytes since the last call.
    func moveBytes(to total: inout (sent: UInt64, received: UInt64)) {
        let state: SessionSnapshot = self.driver.snapshot()
        total.sent &+= state.bytesSent &- self.taken.sent
        total.received &+= state.bytesReceived &- self.taken.received
        self.taken.sent = state.bytesSent
        self.taken.received = state.bytesReceived
    }

    /// Does not call `onEnd`.
    func close(_ reason: String, code: CloseCode = .shutdown) {
        self.onEnd = nil
        self.onRoundTrip = nil
        self.driver.end(.closedHere(code, reason))
    }

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        session.end(.violation(WireError(.unexpected, "OPEN on a direct link")))
    }

    func session(_ session: SessionDriver, received message: ControlMessage) {}

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) { session.end(.closedHere(.shutdown, "\(cause)")) }

    func session(_ session: SessionDriver, ended end: SessionEnd) { self.onEnd.take()?(end) }

    func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        guard let roundTrip = heartbeat.roundTrip else { return }
        self.roundTrip = roundTrip
        self.onRoundTrip?(roundTrip)
    }
}
