import Identity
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
    var onEnd: ((_ reason: String) -> Void)?

    init(side: SessionSide, key: [UInt8], configuration: SessionConfiguration, environment: TransportEnvironment) {
        self.driver = SessionDriver(side: side, configuration: configuration, environment: environment)
        self.side = side
        self.key = key
        var rng = SystemRandomNumberGenerator()
        self.id = .random(using: &rng)
        self.secret = .generate(using: &rng)
        self.driver.delegate = self
    }

    /// Does not call `onEnd`.
    func close(_ reason: String) {
        self.onEnd = nil
        self.driver.end(.closedHere(.shutdown, reason))
    }

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        session.end(.violation(WireError(.unexpected, "OPEN on a direct link")))
    }

    func session(_ session: SessionDriver, received message: ControlMessage) {}

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) { session.end(.closedHere(.shutdown, "\(cause)")) }

    func session(_ session: SessionDriver, ended end: SessionEnd) { self.onEnd.take()?("\(end)") }
}
