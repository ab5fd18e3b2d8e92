import Glibc
import Synchronization
import TunnelTransport

/// Sockets inherited from the previous process, by SO_COOKIE. Unclaimed ones are reset, so that truncated data is not
/// mistaken for EOF.
package final class SocketPool: Sendable {
    private let sockets: Mutex<[UInt64: CInt]>

    /// - Parameter descriptors: those that are not sockets are ignored.
    package init(_ descriptors: [CInt]) {
        let known = descriptors.compactMap { descriptor in SocketCookie.of(descriptor).map { ($0, descriptor) } }
        self.sockets = Mutex(Dictionary(known, uniquingKeysWith: { first, _ in first }))
    }

    package var count: Int { self.sockets.withLock { $0.count } }

    /// Transfers ownership of the socket to the caller; nil if it is missing.
    package func take(_ cookie: UInt64) -> CInt? { self.sockets.withLock { $0.removeValue(forKey: cookie) } }

    /// Takes a stream's socket and restores its normal close with FIN.
    package func takeStream(_ cookie: UInt64) -> CInt? {
        guard let descriptor = self.take(cookie) else { return nil }
        ResetOnClose.set(false, descriptor)
        return descriptor
    }

    /// Resets the remaining connections and closes other sockets. Returns their number.
    @discardableResult
    package func closeRest() -> Int {
        let rest = self.sockets.withLock { sockets in
            defer { sockets = [:] }
            return sockets.values.map { $0 }
        }
        for descriptor in rest {
            ResetOnClose.set(true, descriptor)
            close(descriptor)
        }
        return rest.count
    }
}

/// Makes closing a connection's last descriptor send RST. On during a handoff, so that a crash does not look like EOF to the
/// peer.
package enum ResetOnClose {
    /// Skips listening sockets: a socket unit's outlives this process, and accepted connections would inherit the option.
    package static func set(_ isOn: Bool, _ descriptor: CInt) {
        guard !self.isListening(descriptor) else { return }
        var value = linger(l_onoff: isOn ? 1 : 0, l_linger: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &value, socklen_t(MemoryLayout<linger>.size))
    }

    private static func isListening(_ descriptor: CInt) -> Bool {
        var value = CInt(0)
        var size = socklen_t(MemoryLayout<CInt>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, &value, &size) == 0 && value != 0
    }
}
