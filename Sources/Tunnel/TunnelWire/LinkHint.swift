/// What a client's ClientHello tells the server before TLS starts, as an ALPN name that is offered and never selected.
///
/// The hint is not authenticated, and only chooses where the handshake takes place.
package struct LinkHint: Equatable, Sendable {
    /// Stands for a server of the cluster without disclosing its name or address.
    package struct Server: Hashable, Sendable {
        fileprivate let value: UInt64

        package init(name: ServerName) { self.value = FNV1a.hash(name.utf8) }

        fileprivate init(value: UInt64) { self.value = value }
    }

    private static let prefix = "gotunnel-hint"

    /// Selects the event loop.
    package var placement: UInt16
    /// The server that the link is for; nil for the one that accepts the connection.
    package var server: Server?

    package init(placement: UInt16, server: Server? = nil) {
        self.placement = placement
        self.server = server
    }

    /// Nil for any other ALPN name. Further fields are ignored.
    package init?(protocolName: String) {
        let fields = protocolName.split(separator: "/", omittingEmptySubsequences: false)
        guard fields.count >= 2, fields[0] == Self.prefix, let placement = UInt16(fields[1], radix: 16) else { return nil }
        self.placement = placement
        self.server = fields.dropFirst(2).first.flatMap { UInt64($0, radix: 16) }.map(Server.init(value:))
    }

    /// `gotunnel-hint/41d4`, or `gotunnel-hint/41d4/6c62272e07bb0142`.
    package var protocolName: String {
        let server = self.server.map { "/" + String($0.value, radix: 16) } ?? ""
        return "\(Self.prefix)/\(String(self.placement, radix: 16))\(server)"
    }
}
