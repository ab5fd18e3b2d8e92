import NIOCore
import TunnelWire

/// The target of a service or an exposure. Created once for many streams, so that none has to format or parse an address.
package struct DialTarget: Sendable, CustomStringConvertible {
    /// A name or an IP address, without brackets; or the path of a Unix socket.
    let host: String
    /// 0 for a Unix socket.
    let port: Int
    /// The parsed address, if the target is 127.0.0.1, ::1 or a Unix socket.
    let loopback: SocketAddress?
    /// The header that the target expects on every connection.
    package var proxyProtocol: ProxyHeader.Version?
    /// The address to connect from, which may be foreign. Needs CAP_NET_ADMIN.
    package var source: SocketAddress?
    /// What is sent before the stream's data.
    private(set) var header: ByteBuffer?

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
        self.loopback = host == "127.0.0.1" || host == "::1" ? try? SocketAddress(ipAddress: host, port: port) : nil
    }

    package init(unixPath: String) {
        (self.host, self.port, self.loopback) = (unixPath, 0, try? SocketAddress(unixDomainSocketPath: unixPath))
    }

    package var isUnix: Bool { self.loopback?.protocol == .unix }

    package var description: String { self.isUnix ? "unix:\(self.host)" : "\(self.host):\(self.port)" }

    /// This target for one stream, with the caller in its PROXY header.
    ///
    /// An OPEN does not say which address the caller dialled, so the header's destination is the unspecified address.
    /// - Parameters:
    ///   - source: that of the OPEN. It comes from the peer, so only a valid address reaches the header.
    ///   - port: the header's destination port; nil for the target's own.
    package func forStream(from source: String, to port: Int? = nil) -> DialTarget {
        guard let version = self.proxyProtocol else { return self }
        let caller = Self.address(source)
        let destination = try? SocketAddress(ipAddress: caller?.protocol == .inet6 ? "::" : "0.0.0.0", port: port ?? self.port)
        var target = self
        target.header = ProxyHeader(source: caller, destination: destination).encoded(version)
        return target
    }

    /// The reverse of `shortText`. A listener on `::` reports an IPv4 caller by a mapped address, which is unmapped here.
    private static func address(_ text: String) -> SocketAddress? {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()) else { return nil }
        let host = text[..<colon].filter { $0 != "[" && $0 != "]" }
        let isMapped = host.hasPrefix("::ffff:") && host.contains(".")
        return try? SocketAddress(ipAddress: String(host.dropFirst(isMapped ? 7 : 0)), port: Int(port))
    }
}
