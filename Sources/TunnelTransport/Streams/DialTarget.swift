import NIOCore

/// The target of a service or an exposure. Created once for many streams, so that none has to format or parse an address.
package struct DialTarget: Sendable {
    /// A name or an IP address, without brackets.
    let host: String
    let port: Int
    /// The parsed address, if the host is 127.0.0.1 or ::1.
    let loopback: SocketAddress?

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
        self.loopback = host == "127.0.0.1" || host == "::1" ? try? SocketAddress(ipAddress: host, port: port) : nil
    }
}
