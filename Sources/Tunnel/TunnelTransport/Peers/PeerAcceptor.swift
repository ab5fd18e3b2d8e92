import NIOCore
import TunnelWire

/// Provides data sessions for authenticated peers. One per event loop, bound to it.
package protocol PeerSessionProvider: AnyObject {
    /// Finds the session that the peer wants to resume, or creates one.
    func session(for peer: AuthenticatedPeer) -> SessionDecision
    /// The data session over which a link can be forwarded to this server now; nil if there is none.
    func session(forwardingTo server: LinkHint.Server) -> SessionDriver?
}

extension PeerSessionProvider {
    package func session(forwardingTo server: LinkHint.Server) -> SessionDriver? { nil }
}

/// Receives the control links that peers dialled. Bound to the control plane's event loop.
package protocol ControlLinkReceiver: AnyObject {
    /// Must start the link before returning; otherwise it is closed.
    func control(link: PeerLink, from peer: AuthenticatedPeer)
}

/// What receives links from peers.
package struct PeerAcceptor: Sendable {
    /// On the control plane's dedicated event loop, which carries no data traffic.
    package let control: NIOLoopBound<any ControlLinkReceiver>
    /// One for each event loop, in the order of the server's `loops`.
    package let providers: [NIOLoopBound<any PeerSessionProvider>]
    /// The heartbeat timing of accepted control links.
    package let pace: PeerPace

    package init(
        control: NIOLoopBound<any ControlLinkReceiver>, providers: [NIOLoopBound<any PeerSessionProvider>],
        pace: PeerPace = PeerPace()
    ) {
        self.control = control
        self.providers = providers
        self.pace = pace
    }
}
