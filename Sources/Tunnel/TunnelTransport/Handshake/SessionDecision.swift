import Identity
import TunnelWire

/// Which session a new link carries.
package enum SessionDecision {
    /// The old link, if any, is already detached, so the received count is final.
    case resume(SessionDriver, id: WireID, secret: SessionSecret)
    case begin(SessionDriver, id: WireID, secret: SessionSecret)
    case refuse(Close)
}
