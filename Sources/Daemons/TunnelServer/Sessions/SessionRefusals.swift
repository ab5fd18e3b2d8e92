import NIOCore
import TunnelWire

/// Refusals that sessions of clients and of peers have in common.
extension Close {
    static let handoff = Close(.restarting, "the server is handing off to a new process")
    /// For a slow handshake that a later one has overtaken.
    static let overtaken = Close(.superseded, "a newer link of the same client is established")
    static let otherInstance = Close(.notMe, "this is another instance of the server")
    static let unknownSession = Close(.unknownSession, "this server does not know the session")
}
