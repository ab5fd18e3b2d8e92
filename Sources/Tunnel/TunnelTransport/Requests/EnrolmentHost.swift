import Identity
import TunnelWire

/// The credentials that the cluster has issued, and the requests that change them. Called from any thread.
package protocol EnrolmentHost: Sendable {
    /// The key of the enrolled client or, on a request link, of the invitation or the server that this dialer names.
    func key(for dialer: Hello) -> AuthenticationKey?
    /// Throws a `RequestRefusal` for the dialer to see.
    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws(RequestRefusal) -> LinkResponse
}

/// Why a server does not fulfil a request.
package struct RequestRefusal: Error, CustomStringConvertible {
    package let reason: String
    /// Another server, or a later attempt, may succeed.
    package let isTemporary: Bool

    package init(_ reason: String, isTemporary: Bool = false) {
        self.reason = reason
        self.isTemporary = isTemporary
    }

    package var description: String { self.reason }
}
