import Glibc

/// Unix stream socket calls that neither Hummingbird nor NIO exposes.
package enum UnixSocket {
    /// What is at a path.
    package enum ProbeResult: Equatable {
        case absent
        /// A process is listening.
        case live
        /// A socket file without a listener, as a killed process leaves behind.
        case stale
        case notASocket
        /// Connecting failed with this `errno`, such as EACCES.
        case failed(CInt)
    }

    /// Looks at `path` and, if it is a socket, tries to connect to it.
    package static func probe(_ path: String) -> ProbeResult {
        var status = stat()
        if lstat(path, &status) != 0 { return errno == ENOENT || errno == ENOTDIR ? .absent : .failed(errno) }
        guard status.st_mode & S_IFMT == S_IFSOCK else { return .notASocket }
        let descriptor = make()
        guard descriptor >= 0 else { return .failed(errno) }
        defer { close(descriptor) }
        let result = withAddress(path) { connect(descriptor, $0, $1) }
        if result == 0 { return .live }
        switch errno {
        case ECONNREFUSED: return .stale
        case ENOENT: return .absent
        // The listener's backlog is full: busy, but alive.
        case EAGAIN: return .live
        case let code: return .failed(code)
        }
    }

    /// A non-blocking, close-on-exec socket; -1 and `errno` on failure.
    package static func make() -> CInt {
        socket(AF_UNIX, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_NONBLOCK.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
    }

    /// The longest path that fits `sockaddr_un`, without the terminating NUL.
    package static let longestPath = 107

    /// Calls `body` with the address of `path`; -1 and `ENAMETOOLONG` if it does not fit.
    package static func withAddress(_ path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt) -> CInt {
        var address = sockaddr_un()
        let bytes = Array(path.utf8)
        guard bytes.count <= longestPath else {
            errno = ENAMETOOLONG
            return -1
        }
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(MemoryLayout<sockaddr_un>.size)) }
        }
    }

    /// What `errno` means, such as "Permission denied".
    package static func text(_ code: CInt) -> String {
        String(cString: strerror(code))
    }
}
