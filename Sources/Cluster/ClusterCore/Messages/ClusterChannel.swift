/// The connection that carries a message between peers.
package enum ClusterChannel: Sendable, Equatable {
    /// The control link: small, urgent, lost when the link cannot take it at once.
    case control
    /// The data session: in order, replayed after a broken link, lost only with the session.
    case data
}
