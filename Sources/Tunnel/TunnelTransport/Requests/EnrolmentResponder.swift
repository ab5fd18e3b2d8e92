import Identity
import TunnelWire

/// The keys that a listener accepts beside those of its configuration. Called from any thread.
package protocol DialerKeys: Sendable {
    /// The key of the worker or, on a request link, of the invitation or the server that this dialer names.
    func key(for dialer: Hello) -> AuthenticationKey?
    /// Whether it is routine that a dialer has no valid key, because it has meant another machine with the same address.
    var expectsStrangers: Bool { get }
}

extension DialerKeys {
    package var expectsStrangers: Bool { false }
}

/// Answers the requests that change the cluster's credentials. Called from any thread.
package protocol EnrolmentResponder: Sendable {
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
