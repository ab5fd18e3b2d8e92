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
    /// When a flow to it ends for lack of datagrams; nil for the default.
    package var idleTimeout: Duration?
    /// What is sent before the stream's data, or before each datagram.
    private(set) var header: ByteBuffer?

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
        self.loopback = host == "127.0.0.1" || host == "::1" ? try? SocketAddress(ipAddress: host, port: port) : nil
    }

    package init(unixPath: String) {
        self.host = unixPath
        self.port = 0
        self.loopback = try? SocketAddress(unixDomainSocketPath: unixPath)
    }

    package var isUnix: Bool { self.loopback?.protocol == .unix }

    package var description: String { self.isUnix ? "unix:\(self.host)" : "\(self.host):\(self.port)" }

    /// This target for one stream, with the caller in its PROXY header. The OPEN comes from the peer, so only valid addresses
    /// reach the header.
    package func forStream(_ open: Open) -> DialTarget {
        guard let version = self.proxyProtocol else { return self }
        let caller = Self.address(open.source)
        // Not every OPEN says what the caller dialled.
        let destination = open.dialled.flatMap(Self.address) ?? Self.address(caller?.protocol == .inet6 ? "[::]:0" : "0.0.0.0:0")
        var target = self
        target.header = ProxyHeader(source: caller, destination: destination).encoded(version, for: open.transport)
        return target
    }

    /// The reverse of `shortText`. A listener on `::` reports IPv4 addresses in mapped form, which is undone here.
    private static func address(_ text: String) -> SocketAddress? {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()) else { return nil }
        let host = text[..<colon].filter { $0 != "[" && $0 != "]" }
        let isMapped = host.hasPrefix("::ffff:") && host.contains(".")
        return try? SocketAddress(ipAddress: String(host.dropFirst(isMapped ? 7 : 0)), port: Int(port))
    }
}
