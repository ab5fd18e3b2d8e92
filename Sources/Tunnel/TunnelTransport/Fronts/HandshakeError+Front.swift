import Identity
import TunnelWire

/// A front that ends the link's TLS breaks authentication, because the proofs are bound to the server's certificate. It would
/// otherwise look like a wrong token or a wrong port.
extension HandshakeError {
    private static let frontRemedy = "pass TCP through, or use a wss:// address"

    /// For failures that such a front causes, but not only it.
    static let frontHint = "if a front ends TLS there, \(frontRemedy)"

    /// The other end speaks TLS, but not the link's protocol. Its certificate's issuer tells a front from a firewall.
    static func stranger(presenting leaf: [UInt8]?) -> HandshakeError {
        let reason: String = "not a gotunnel server (ALPN mismatch): check the address and port; \(Self.frontHint)"
        guard let issuer = leaf.flatMap(CertificateIssuer.name) else { return HandshakeError(.tls, reason) }
        return HandshakeError(
            .tls,
            "\(reason). Its certificate is issued by \(issuer); if that is a firewall, exempt this address from TLS inspection")
    }

    /// Throws if the server says that it presented another certificate than the one that arrived.
    /// The HELLO is not authenticated, so this only explains; the proofs decide.
    static func checkNoFront(before server: Hello, presented: CertificateFingerprint?) throws(HandshakeError) {
        guard let presented, server.tokenID != "\(presented)" else { return }
        let reason = "a front or proxy ends TLS and re-encrypts it, so the certificate is not the server's: \(Self.frontRemedy)"
        throw HandshakeError(.tls, reason, closeFrame: Close(.authenticationFailed, reason))
    }
}
