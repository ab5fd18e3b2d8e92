import Identity
import NIOCore
import TunnelWire

/// A dialer whose proof has been verified.
package struct AuthenticatedPeer: Sendable {
    package var hello: Hello
    /// The client token or cluster secret it used; nil with a certificate.
    package var token: VerifiedToken?
    /// The dialer's address, for logs and status.
    package var address: String
    let transcript: HandshakeTranscript
    let resumeProof: HandshakeProof?
    /// Another server forwards its link.
    package var isForwarded = false
    /// When its handshake began. Used to ignore a delayed handshake, which must not replace a session that a later one created.
    package var since = NIODeadline.uptimeNanoseconds(0)
    /// The certificate it used; nil with a token.
    package var certificate: VerifiedCertificate?

    /// Whether the dialer proved that it holds the secret of the session it wants to resume.
    package func provesSession(_ secret: SessionSecret) -> Bool {
        self.resumeProof.map { self.transcript.verifyResume($0, for: .dialer, secret: secret) } ?? false
    }
}
