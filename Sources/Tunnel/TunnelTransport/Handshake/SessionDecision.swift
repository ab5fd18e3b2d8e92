import Identity
import TunnelWire

/// Which session a new link carries.
package enum SessionDecision {
    /// The old link, if any, is already detached, so the received count is final.
    case resume(SessionDriver, id: WireID, secret: SessionSecret)
    case begin(SessionDriver, id: WireID, secret: SessionSecret)
    case refuse(Close)

    /// For a dialer that asks for a lane, and has proved that the session is its own.
    package static func lane(of driver: SessionDriver, id: WireID, secret: SessionSecret) -> SessionDecision {
        driver.acceptLane().map { .resume($0, id: id, secret: secret) } ?? .refuse(Close(.busy, "the session has no link"))
    }
}
