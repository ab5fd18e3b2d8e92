import NIOCore

#if canImport(Glibc)
import Glibc
#endif

/// A connection to a program on this very machine. The kernel makes it within the call, so that nobody has to wait for an event: that
/// spares a new stream a turn of the event loop and a message of its own to the other end.
enum LoopbackConnection {
    /// A connected socket that does not block; nil when it takes longer, as with a program whose queue is full: then the ordinary way
    /// is to be taken, which has a time limit. Throws `IOError`.
    static func make(to address: SocketAddress) throws -> CInt? {
        let type = CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.protocol == .inet6 ? AF_INET6 : AF_INET, type, 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        guard !DescriptorReserve.holds(descriptor) else {
            close(descriptor)
            throw DescriptorReserve.refusal
        }
        // Before the connection is made, so that the window it announces fits.
        var size = CInt(StreamOptions.receiveBuffer)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<CInt>.size))
        self.useReno(descriptor)
        let code = address.withSockAddr { target, length in
            // The first call says that it is under way (EINPROGRESS), although by then it is made; the second says how it went.
            if connect(descriptor, target, socklen_t(length)) == 0 { return CInt(0) }
            guard errno == EINPROGRESS else { return errno }
            return connect(descriptor, target, socklen_t(length)) == 0 ? 0 : errno
        }
        if code == 0 { return descriptor }
        close(descriptor)
        if code == EALREADY { return nil }
        throw IOError(errnoCode: code, reason: "connect")
    }

    /// Gives a socket, and those that are accepted on it, the plainest congestion control. Within one machine nothing is congested, but
    /// where BBR is the default it would keep its model and set its timers all the same. Should this be refused, the default stays.
    static func useReno(_ descriptor: CInt) {
        let name: StaticString = "reno"
        setsockopt(descriptor, CInt(IPPROTO_TCP), TCP_CONGESTION, name.utf8Start, socklen_t(name.utf8CodeUnitCount))
    }
}
