import Glibc
import Support

/// Binds a listening Unix socket without displacing one that another process still listens on.
package struct UnixListener {
    /// The configuration key of the path, for messages.
    private let key: String
    private let mode: mode_t
    private let directoryMode: mode_t

    /// - Parameter directoryMode: for the socket's directory, if it has to be created.
    package init(key: String, mode: mode_t, directoryMode: mode_t) {
        self.key = key
        self.mode = mode
        self.directoryMode = directoryMode
    }

    /// Returns the file descriptor. Replaces a stale socket file.
    /// - Throws: exit code 75 if another process listens at `path`.
    package func listen(at path: String) throws(AdminListenerError) -> CInt {
        guard path.utf8.count <= UnixSocket.longestPath else {
            throw AdminListenerError(
                description: "\(key): \(PrintableText.clean(path)) is longer than the \(UnixSocket.longestPath) bytes"
                    + " allowed for a Unix socket path; choose a shorter one", exitCode: 78)
        }
        let directory = try SocketDirectory(of: path, key: key, mode: directoryMode)
        defer { directory.unlock() }
        try clear(path)
        let descriptor = UnixSocket.make()
        guard descriptor >= 0 else { throw failure("cannot open a socket for", path, errno) }
        // On Linux the file inherits the socket's mode, so it never exists with wider permissions.
        fchmod(descriptor, mode)
        guard UnixSocket.withAddress(path, { bind(descriptor, $0, $1) }) == 0, chmod(path, mode) == 0,
            Glibc.listen(descriptor, 64) == 0
        else {
            let code = errno
            close(descriptor)
            throw failure("cannot listen at", path, code)
        }
        return descriptor
    }

    private func clear(_ path: String) throws(AdminListenerError) {
        switch UnixSocket.probe(path) {
        case .absent: return
        case .stale: unlink(path)
        case .live:
            throw AdminListenerError(
                description: "another process is serving \(PrintableText.clean(path)); stop it, or choose another \(key)",
                exitCode: 75)
        case .notASocket:
            throw AdminListenerError(
                description: "\(PrintableText.clean(path)) exists and is not a socket; remove it, or choose another \(key)",
                exitCode: 78)
        case .failed(let code): throw failure("cannot listen at", path, code)
        }
    }

    private func failure(_ what: String, _ path: String, _ code: CInt) -> AdminListenerError {
        AdminListenerError(
            description: "\(key): \(what) \(PrintableText.clean(path)): \(UnixSocket.text(code))",
            exitCode: code == EADDRINUSE ? 75 : 69)
    }
}
