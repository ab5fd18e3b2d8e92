import TunnelWire

/// What a dialer wants a link for.
enum LinkPurpose: Equatable {
    /// A client's session.
    case client
    /// The lane of a client's session.
    case lane
    /// A server's control link to a peer.
    case peerControl
    /// A server's data session with a peer, for the dialer's event loop with this index.
    case peerSession(loop: Int)
    /// One request, without a session.
    case request

    /// The bit of the HELLO that asks for this kind of link; 0 for a session's own.
    var capability: UInt64 {
        switch self {
        case .client, .peerSession: 0
        case .lane: HelloCapability.laneLink
        case .peerControl: HelloCapability.controlLink
        case .request: HelloCapability.requestLink
        }
    }

    /// The placement name, from which an acceptor without a hint chooses the event loop.
    func hostName(of party: LocalParty) -> String {
        switch self {
        case .client, .lane, .request: Placement.hostName(client: party.name)
        case .peerControl: Placement.controlHostName
        case .peerSession(let loop): Placement.hostName(loop: loop)
        }
    }
}
