import Glibc
import NIOCore

/// Connects over loopback or to a Unix socket synchronously. The kernel completes such a connection within the call, which saves
/// a new stream one event loop iteration and a separate message to the peer.
enum LoopbackConnection {
    /// Returns a connected non-blocking socket, or nil if the connect is still in progress, as with a full backlog. The caller
    /// then uses the asynchronous path, which has a timeout. Throws `IOError`.
    static func make(to address: SocketAddress) throws -> CInt? {
        let type = CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.protocol.rawValue, type, 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        guard !DescriptorReserve.holds(descriptor) else {
            close(descriptor)
            throw DescriptorReserve.refusal
        }
        // Set before connecting, so that the advertised window matches.
        var size = CInt(StreamOptions.receiveBuffer)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<CInt>.size))
        if address.protocol != .unix { self.useReno(descriptor) }
        let code = address.withSockAddr { target, length in
            // The first call returns EINPROGRESS even though it has completed; the second returns the result.
            if connect(descriptor, target, socklen_t(length)) == 0 { return CInt(0) }
            guard errno == EINPROGRESS else { return errno }
            return connect(descriptor, target, socklen_t(length)) == 0 ? 0 : errno
        }
        if code == 0 { return descriptor }
        close(descriptor)
        if code == EALREADY { return nil }
        throw IOError(errnoCode: code, reason: "connect")
    }

    /// Selects Reno for a socket and those accepted from it. Loopback has no congestion, but a default of BBR would still
    /// maintain its model and timers. On failure the default stays.
    static func useReno(_ descriptor: CInt) {
        let name: StaticString = "reno"
        setsockopt(descriptor, CInt(IPPROTO_TCP), TCP_CONGESTION, name.utf8Start, socklen_t(name.utf8CodeUnitCount))
    }
}
