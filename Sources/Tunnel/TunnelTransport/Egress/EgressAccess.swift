import Glibc
import Identity
import NIOCore
import TLSAPI
import TunnelWire

/// Who may use the egress listener.
package enum EgressAccess: Sendable {
    /// On a Unix socket: processes of these users.
    case users(Set<UInt32>)
    /// On TCP: clients whose certificate has one of these names.
    case certificates(EgressTLS, names: Set<String>)

    /// Call after the TLS handshake, if there is one.
    func check(_ channel: any Channel) throws(ConnectError) {
        switch self {
        case .users(let allowed):
            guard let user = channel.peerCredentials?.uid else { throw ConnectError(403, "the caller's user id is unknown") }
            guard allowed.contains(user) else { throw ConnectError(403, "uid \(user) is not in server.egress.allow_uids") }
        case .certificates(_, let allowed):
            let der = (channel.pipeline.syncOperations.tlsContext?.handler as? any TLSHandler)?.peerCertificateDER
            let names = der.map(CertificateNames.of) ?? []
            guard names.contains(where: allowed.contains) else {
                throw ConnectError(403, "the certificate's name \(names.first ?? "(none)") is not in server.egress.client_names")
            }
        }
    }
}

extension Channel {
    /// The credentials of the process at the other end of a Unix socket (SO_PEERCRED, unix(7)).
    var peerCredentials: (pid: Int32, uid: UInt32, gid: UInt32)? {
        guard self.localAddress?.protocol == .unix, let descriptor = self.descriptor else { return nil }
        var credentials: (pid: Int32, uid: UInt32, gid: UInt32) = (0, .max, .max)
        var size = socklen_t(MemoryLayout.size(ofValue: credentials))
        return getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &size) == 0 ? credentials : nil
    }
}
