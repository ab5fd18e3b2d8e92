import Glibc

/// Identifies sockets across processes.
package enum SocketCookie {
    /// The socket's cookie, unique on this machine until reboot; nil if `descriptor` is not an open socket.
    package static func of(_ descriptor: CInt) -> UInt64? {
        var cookie: UInt64 = 0
        var size = socklen_t(MemoryLayout<UInt64>.size)
        // 57 is SO_COOKIE, which the Glibc module does not export.
        guard getsockopt(descriptor, SOL_SOCKET, 57, &cookie, &size) == 0 else { return nil }
        return cookie
    }

    /// A close-on-exec duplicate; nil if the process is out of file descriptors.
    static func duplicate(_ descriptor: CInt) -> CInt? {
        let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
        return copy >= 0 ? copy : nil
    }
}
