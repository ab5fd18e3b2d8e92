import Glibc
import NIOCore
import NIOPosix
import Support
import TunnelWire

/// Why a TCP connection failed, in the categories that matter to an operator.
package struct ConnectFailure: Sendable {
    package let code: RefusalCode
    /// Printable, short.
    package let reason: String

    package init(_ error: any Error) {
        switch error {
        case let error as IOError: (self.code, self.reason) = Self.describe(error.errnoCode)
        case ChannelError.connectTimeout:
            self.code = .timedOut
            self.reason = "connection timed out"
        case let error as NIOConnectionError: self = Self.combined(error)
        case let error as NameResolver.Failure:
            self.code = .unreachable
            self.reason = error.description
        case is SocketAddressError.UnknownHost, is SocketAddressError:
            self.code = .unreachable
            self.reason = "the name cannot be resolved"
        default:
            self.code = .other
            self.reason = PrintableText.clean(String(describing: error), limit: 120)
        }
    }

    /// Explains the errors of a Unix socket, most of which come from the sandbox of the systemd units.
    package init(_ error: any Error, _ target: DialTarget) {
        let isHidden = ["/tmp/", "/var/tmp/", "/home/", "/root/", "/run/user/"].contains(where: target.host.hasPrefix)
        switch target.isUnix ? (error as? IOError)?.errnoCode : nil {
        case ENOENT where isHidden, EACCES where isHidden:
            self.init(code: .connectionRefused, reason: "no accessible socket (the systemd units hide this directory: use /run)")
        case ENOENT: self.init(code: .connectionRefused, reason: "no such socket")
        case EACCES: self.init(code: .other, reason: "permission denied: give the user of gotunnel write access to the socket")
        case EAGAIN: self.init(code: .timedOut, reason: "its listen queue is full")
        default: self.init(error)
        }
    }

    private static func describe(_ code: CInt) -> (RefusalCode, String) {
        switch code {
        case ECONNREFUSED: (.connectionRefused, "connection refused")
        case ETIMEDOUT: (.timedOut, "connection timed out")
        case EHOSTUNREACH, ENETUNREACH: (.unreachable, "no route to host")
        case EMFILE, ENFILE: (.busy, "no file descriptors left")
        case EADDRNOTAVAIL: (.busy, "no local ports left")
        default: (.other, PrintableText.clean(IOError(errnoCode: code, reason: "connect").localizedText, limit: 120))
        }
    }

    /// When several addresses were tried, reports the first connection error, which is more useful than a DNS error.
    private static func combined(_ error: NIOConnectionError) -> ConnectFailure {
        if let first = error.connectionErrors.first { return ConnectFailure(first.error) }
        if let lookup = error.dnsAError as? NameResolver.Failure { return ConnectFailure(lookup) }
        return ConnectFailure(code: .unreachable, reason: "the name \(PrintableText.clean(error.host)) cannot be resolved")
    }

    private init(code: RefusalCode, reason: String) {
        self.code = code
        self.reason = reason
    }
}

/// Why binding an address failed, and how to fix it.
package struct ListenFailure: Sendable {
    /// Printable, short.
    package let reason: String
    package let hint: String

    package init(_ error: any Error) {
        if (error as? IOError)?.errnoCode == EACCES {
            self.reason = ConnectFailure(error).reason
            self.hint =
                "a port below 1024 needs CAP_NET_BIND_SERVICE, which the service's sandbox drops: choose a higher port, "
                + "or see \"Ports below 1024\" in /usr/share/doc/gotunnel/docs/reference/systemd.md"
            return
        }
        guard let error = error as? IOError, error.errnoCode == EADDRNOTAVAIL else {
            self.reason = ConnectFailure(error).reason
            self.hint = "free the port or choose another"
            return
        }
        self.reason = "this machine has no such address"
        self.hint = "correct the address, or start after its network interface is up"
    }
}

extension IOError {
    var localizedText: String { String(cString: strerror(self.errnoCode)) }
}
