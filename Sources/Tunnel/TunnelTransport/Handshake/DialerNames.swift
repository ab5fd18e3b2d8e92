import NIOCore
import TunnelWire

/// What a dialer's ClientHello says about the link.
struct DialerNames: Equatable {
    /// SNI routers on the way go by this name.
    private(set) var serverName: String
    var hint: LinkHint?

    /// - Parameters:
    ///   - host: the name for SNI. An IP address is not allowed there, and gets the placement name.
    ///   - server: the server of the cluster that a client's link is for.
    init(_ purpose: LinkPurpose, of party: LocalParty, host: String, server: ServerName? = nil) {
        self.serverName = purpose.hostName(of: party)
        // Peers dial each other directly, and their links are never forwarded.
        guard purpose == .client || purpose == .lane || purpose == .request else { return }
        self.hint = LinkHint(placement: Placement.key(client: party.name), server: server.map(LinkHint.Server.init(name:)))
        guard !host.contains(":"), (try? SocketAddress(ipAddress: host, port: 0)) == nil else { return }
        self.serverName = host.hasSuffix(".") ? String(host.dropLast()) : host
    }
}
