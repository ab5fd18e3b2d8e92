import NIOCore

#if canImport(Glibc)
import Glibc
#endif

extension Channel {
    /// Whether closing the connection, by whomever, sends RST instead of FIN (SO_LINGER with no time, socket(7)).
    func setResetsOnClose(_ resets: Bool) {
        _ = (self as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: resets ? 1 : 0, l_linger: 0))
    }
}
