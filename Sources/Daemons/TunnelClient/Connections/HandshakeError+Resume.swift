import TunnelTransport
import TunnelWire

extension HandshakeError {
    func resumeFailure(of server: ServerIdentity?) -> ResumePlan.Failure {
        // A restarted server keeps its name, even if it has lost its disk.
        if let other = self.otherServer, other.forwardsLinks, other.name != server?.name { return .otherServer }
        return switch (self.failure, self.heard?.code) {
        case (.resume, .notMe?): .otherInstance
        case (.resume, _): .unknownSession
        // Rejecting the machine that answered says nothing about the server that has the session.
        case (.authentication, _), (.forbidden, _), (.version, _): self.isRefusal ? .unknownSession : .other
        default: self.isConnectionRefused ? .connectionRefused : .other
        }
    }
}
