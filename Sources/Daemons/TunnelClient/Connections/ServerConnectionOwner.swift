import Addresses
import TunnelTransport
import TunnelWire

/// Receives a connection's events and makes its policy decisions. Called on the event loop.
protocol ServerConnectionOwner: AnyObject {
    /// A server has identified itself but not yet authenticated. Return nil to continue, or the close frame to send.
    func connection(_ connection: ServerConnection, meets peer: Hello) -> Close?
    /// The first dial failed; the connection is finished.
    func connection(_ connection: ServerConnection, failed error: HandshakeError)
    /// A link without a proxy has come up, for a new session or an old one. The address is that of its other end.
    func connection(_ connection: ServerConnection, reached address: IPAddress)
    /// A new session is about to get its link. Anything sent now reaches the server first.
    func connection(_ connection: ServerConnection, began session: SessionDriver)
    /// A session was inherited from the previous process; it has no link yet.
    func connection(_ connection: ServerConnection, thawed session: SessionDriver, _ services: Services)
    /// The session was resumed on a new link.
    func connectionResumed(_ connection: ServerConnection)
    func connection(_ connection: ServerConnection, lostLink cause: LinkLoss)
    /// A dial to resume the session failed; retries continue.
    func connection(_ connection: ServerConnection, cannotResume error: HandshakeError)
    /// The session has ended. So has the connection, unless a new session replaces it (`isReplaced`).
    func connection(_ connection: ServerConnection, ended end: SessionEnd, isReplaced: Bool)
    func connection(_ connection: ServerConnection, asks id: StreamID, for open: Open, on session: SessionDriver)
    func connection(_ connection: ServerConnection, received message: ControlMessage)
    func connection(_ connection: ServerConnection, heartbeat: HeartbeatReport)
    /// The session's own address leads to several servers of the cluster, among them this one.
    func connection(_ connection: ServerConnection, foundAddressSharedBy server: String)
    func paths(of connection: ServerConnection) -> ResumePlan.Paths
}
