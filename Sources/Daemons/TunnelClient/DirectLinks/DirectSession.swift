import Identity
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// A session with another worker. It carries only packets, which are never replayed, so it ends with its link.
final class DirectSession: SessionDelegate {
    let driver: SessionDriver
    let side: SessionSide
    /// The pair key that authenticated it.
    let key: [UInt8]
    /// An acceptor sends these in its WELCOME, and a lane presents them.
    let id: WireID
    let secret: SessionSecret
    /// Whether the other worker has version 0.5.0 or later.
    let takesSignals: Bool
    let since: Instant = .now
    /// Nil until the link is attached.
    var addresses: AddressPair?
    /// Whether it leaves by another interface than the links with the servers, and so needs a `LoopTest`.
    var mayLoop: Bool = false
    var isBeingTested: Bool = false
    /// It has been found free of a loop at least once.
    var isUsable: Bool = false
    var isPreferredHere: Bool = false
    var isPreferredThere: Bool = false
    /// When it last carried packets, roughly.
    var lastUsed: Instant = .now
    var hasReceived: Bool = false
    /// Of packets, without signals.
    private(set) var receivedBytes: Int = 0
    var onEnd: ((SessionEnd) -> Void)?
    var onRoundTrip: ((Duration) -> Void)?
    private(set) var roundTrip: Duration?
    private var taken: (sent: UInt64, received: UInt64) = (0, 0)

    init(side: SessionSide, key: [UInt8], peer: Hello, configuration own: SessionConfiguration, environment: TransportEnvironment)
    {
        var configuration: SessionConfiguration = own
        (configuration.announcesHeartbeat, configuration.takesSlowerHeartbeat) = (true, true)
        self.takesSignals = peer.capabilities & HelloCapability.pairSignals != 0
        self.driver = SessionDriver(side: side, configuration: configuration, environment: environment)
        self.side = side
        self.key = key
        var rng = SystemRandomNumberGenerator()
        self.id = .random(using: &rng)
        self.secret = .generate(using: &rng)
        self.driver.delegate = self
    }

    func count(received packets: [Packet]) {
        for packet in packets where !packet.isSignal {
            self.receivedBytes += packet.payload.readableBytes
            self.hasReceived = true
        }
    }

    /// Adds the bytes since the last call.
    func moveBytes(to total: inout (sent: UInt64, received: UInt64)) {
        let state: SessionSnapshot = self.driver.snapshot()
        let before: (sent: UInt64, received: UInt64) = exchange(&self.taken, with: (state.bytesSent, state.bytesReceived))
        total = (total.sent &+ state.bytesSent &- before.sent, total.received &+ state.bytesReceived &- before.received)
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
