import Addresses
import Glibc
import NIOCore
import Support
import TunnelTransport

/// A bound listening socket of the admin API.
///
/// Hummingbird's own server unlinks a socket file that another process still listens on, and cannot adopt an open socket. So
/// the socket is bound here, and ``AdminServer`` passes its descriptor to NIO.
package struct AdminListener: Sendable {
    /// Owned by ``AdminServer`` once it runs.
    let descriptor: CInt
    /// Where it listens, for the log.
    package let place: String
    /// True on Unix sockets, which file permissions protect. TCP is read-only.
    let allowsActions: Bool
    /// The socket file to remove at shutdown, with the inode that identifies it as ours.
    private let file: SocketFile?
    /// The configured host of a TCP address, which is accepted in the `Host` header.
    private(set) var host: String?

    private struct SocketFile: Sendable {
        var path: String
        var device: UInt64
        var inode: UInt64

        /// The file that is at `path` now, nil if there is none.
        init?(path: String) {
            var status = stat()
            guard lstat(path, &status) == 0 else { return nil }
            self.path = path
            self.device = UInt64(status.st_dev)
            self.inode = UInt64(status.st_ino)
        }
    }

    /// Binds a Unix socket at `path` with mode 0660. Creates a missing parent directory (0750) and replaces a stale socket
    /// file.
    ///
    /// - Throws: ``AdminListenerError``, with exit code 75 if another process listens at `path`.
    package static func unix(path: String) throws -> AdminListener {
        let descriptor = try UnixListener(key: "admin.socket", mode: 0o660, directoryMode: 0o750).listen(at: path)
        return AdminListener(descriptor: descriptor, place: path, allowsActions: true, file: SocketFile(path: path))
    }

    /// Binds a TCP address for the read-only endpoints. With port 0, the system chooses one.
    /// - Parameter key: begins the message of a failure.
    package static func tcp(_ address: HostPort, key: String = "admin") throws -> AdminListener {
        let host: String = address.host.description
        let socketAddress: SocketAddress
        do {
            socketAddress = try SocketAddress.makeAddressResolvingHost(host, port: address.port)
        } catch {
            throw AdminListenerError(description: "admin.addr: cannot resolve \(PrintableText.clean(host))", exitCode: 69)
        }
        let flags = CInt(SOCK_STREAM.rawValue) | CInt(SOCK_NONBLOCK.rawValue) | CInt(SOCK_CLOEXEC.rawValue)
        let descriptor = socket(socketAddress.protocol == .inet6 ? AF_INET6 : AF_INET, flags, 0)
        guard descriptor >= 0 else { throw failure("cannot open a socket for", "\(address)", errno, key: key) }
        var on: CInt = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, socklen_t(MemoryLayout<CInt>.size))
        let bound = socketAddress.withSockAddr { bind(descriptor, $0, socklen_t($1)) }
        guard bound == 0, listen(descriptor, 64) == 0 else {
            let code = errno
            close(descriptor)
            throw failure("cannot listen at", "\(address)", code, key: key)
        }
        let place: String = ListeningSocket.address(of: descriptor).flatMap(Self.hostAndPort) ?? "\(address)"
        return AdminListener(descriptor: descriptor, place: place, allowsActions: false, file: nil, host: host)
    }

    /// Adopts a listening socket from socket activation or from the previous process.
    ///
    /// - Parameters:
    ///   - file: the path to remove at shutdown; nil leaves the file in place.
    ///   - host: the configured host of a TCP address.
    package static func inherited(_ descriptor: CInt, file: String? = nil, host: String? = nil) throws -> AdminListener {
        guard let address = ListeningSocket.address(of: descriptor) else {
            throw failure("cannot use the inherited descriptor", "\(descriptor)", errno)
        }
        let isUnix: Bool = address.protocol == .unix
        let place: String = Self.hostAndPort(address) ?? "inherited Unix socket"
        return AdminListener(
            descriptor: descriptor, place: file ?? place, allowsActions: isUnix, file: file.flatMap { SocketFile(path: $0) },
            host: host)
    }

    /// Removes the socket file after the descriptor is closed, if it is still ours and stale. Another process may have
    /// inherited the socket, or bound the path again and been given the same inode number.
    func removeFile() {
        guard let file else { return }
        var status = stat()
        guard lstat(file.path, &status) == 0, UInt64(status.st_dev) == file.device, UInt64(status.st_ino) == file.inode,
            UnixSocket.probe(file.path) == .stale
        else { return }
        unlink(file.path)
    }

    /// A close-on-exec duplicate for the next process; nil when out of file descriptors.
    package func duplicate() -> CInt? {
        let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
        return copy >= 0 ? copy : nil
    }

    /// Closes a listener that will not be served after all, and removes its file.
    package func discard() {
        close(descriptor)
        removeFile()
    }

    private static func failure(_ what: String, _ place: String, _ code: CInt, key: String = "admin") -> AdminListenerError {
        let hint = code == EADDRINUSE ? "; another process is using it: stop that process, or choose another address" : ""
        return AdminListenerError(
            description: "\(key): \(what) \(PrintableText.clean(place)): \(UnixSocket.text(code))\(hint)",
            exitCode: code == EADDRINUSE ? 75 : 69)
    }

    /// Nil for a Unix socket.
    private static func hostAndPort(_ address: SocketAddress) -> String? {
        guard let text = address.ipAddress, let host = IPAddress(text), let port = address.port else { return nil }
        return HostPort(unchecked: .address(host), port: port).description
    }
}
