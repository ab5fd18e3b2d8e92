import NIOCore

extension SocketAddress {
    /// `192.0.2.1:17000` or `[2001:db8::1]:17000`.
    package var shortText: String {
        // Formatted by hand: every new stream needs this, and `ipAddress` goes through sprintf.
        if case .v4(let v4) = self {
            let ip = UInt32(bigEndian: v4.address.sin_addr.s_addr)
            return "\(ip >> 24).\(ip >> 16 & 255).\(ip >> 8 & 255).\(ip & 255):\(UInt16(bigEndian: v4.address.sin_port))"
        }
        guard let ip = self.ipAddress, let port = self.port else { return "unix" }
        return "[\(ip)]:\(port)"
    }
}

extension SocketAddress {
    /// Only a name is looked up. getaddrinfo would refuse `::` on a machine that has no IPv6 address at the moment.
    package init(listeningAt host: String, port: Int) throws {
        self = try (try? SocketAddress(ipAddress: host, port: port)) ?? SocketAddress.makeAddressResolvingHost(host, port: port)
    }

    /// The inverse of `shortText` for an IP address and port.
    init?(shortText text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()) else { return nil }
        try? self.init(ipAddress: text[..<colon].filter { $0 != "[" && $0 != "]" }, port: Int(port))
    }
}
