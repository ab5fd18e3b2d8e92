import Glibc
import NIOCore

extension Channel {
    /// Sets whether any close of the connection sends RST instead of FIN (SO_LINGER with a zero timeout, socket(7)).
    func setResetsOnClose(_ resets: Bool) {
        _ = (self as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: resets ? 1 : 0, l_linger: 0))
    }
}
