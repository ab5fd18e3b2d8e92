import TunnelWire

/// Why a session ended. Its streams have been reset by then, except complete ones.
package enum SessionEnd: Equatable, Sendable, CustomStringConvertible {
    /// The peer sent a CLOSE that ends the session.
    case closedByPeer(Close)
    case violation(WireError)
    /// No new link within the resume window.
    case resumeExpired
    /// This side ended it.
    case closedHere(CloseCode, String)
    /// The peer is gone: connections were refused twice, another instance answers, or it does not know the session.
    case peerGone

    package var description: String {
        switch self {
        case .closedByPeer(let close): "closed by the other end (\(close.reason))"
        case .violation(let error): "the other end broke the protocol (\(error))"
        case .resumeExpired: "no new link within the resume window"
        case .closedHere(_, let reason): reason
        case .peerGone: "its server is gone"
        }
    }

    /// Whether complete streams may still deliver their data: not if it cannot be trusted, or if the memory is needed.
    var sparesStreams: Bool {
        switch self {
        case .violation, .closedHere(.busy, _): false
        default: true
        }
    }

    /// The CLOSE to send if there is still a link.
    var closeFrame: Close? {
        switch self {
        case .closedByPeer, .resumeExpired, .peerGone: nil
        case .violation(let error): Close(.protocolViolation, error.description)
        case .closedHere(let code, let reason): Close(code, reason)
        }
    }
}
