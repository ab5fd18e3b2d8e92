import Glibc
import Support

/// Locks a socket's directory while the socket is probed and bound. Otherwise two processes that start together and find the
/// same stale socket could remove each other's.
struct SocketDirectory {
    private let descriptor: CInt

    /// Creates the directory of `path` if it is missing (its parents with 0755), and locks it.
    ///
    /// - Throws: ``AdminListenerError``, with exit code 78 if another user owns the directory and so could replace the
    ///   socket.
    init(of path: String, key: String, mode: mode_t) throws(AdminListenerError) {
        let parts = path.split(separator: "/", omittingEmptySubsequences: true).dropLast()
        let prefix = path.hasPrefix("/") ? "/" : ""
        let directory = parts.isEmpty ? (prefix.isEmpty ? "." : "/") : prefix + parts.joined(separator: "/")
        for count in 1..<max(1, parts.count) { mkdir(prefix + parts.prefix(count).joined(separator: "/"), 0o755) }
        if mkdir(directory, mode) != 0, errno != EEXIST { throw Self.failure(key, "cannot create", directory, errno) }
        descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Self.failure(key, "cannot open", directory, errno) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_uid == geteuid() || status.st_uid == 0 else {
            close(descriptor)
            throw AdminListenerError(
                description: "\(key): the directory \(PrintableText.clean(directory)) belongs to another user;"
                    + " choose another path", exitCode: 78)
        }
        lock()
    }

    func unlock() {
        close(descriptor)
    }

    /// Waits up to two seconds, then proceeds unlocked: in a shared directory such as /tmp, any user can hold the lock.
    private func lock() {
        for _ in 0..<100 {
            if flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK { return }
            usleep(20_000)
        }
    }

    private static func failure(_ key: String, _ what: String, _ directory: String, _ code: CInt) -> AdminListenerError {
        AdminListenerError(
            description: "\(key): \(what) the directory \(PrintableText.clean(directory)): \(UnixSocket.text(code))", exitCode: 69
        )
    }
}
