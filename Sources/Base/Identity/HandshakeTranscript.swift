import Crypto
import FoundationEssentials

package enum HandshakeSide: Sendable, Equatable, CaseIterable {
    /// The end that opened the connection: a client, or a server dialling a peer. It sends its proof first.
    case dialer
    /// The end that accepted it. It sends its proof only after verifying the dialer's.
    case acceptor
}

/// HMAC-SHA-256 over a handshake's transcript, 32 bytes. It proves knowledge of a key without disclosing it.
///
/// Deliberately not `Equatable`: only ``HandshakeTranscript`` compares proofs, in constant time.
package struct HandshakeProof: Sendable {
    /// In bytes.
    package static let length = 32
    package let bytes: [UInt8]

    /// A proof as it came off the wire; `nil` unless 32 bytes.
    package init?(_ bytes: some Sequence<UInt8>) {
        self.bytes = Array(bytes.prefix(HandshakeProof.length + 1))
        guard self.bytes.count == HandshakeProof.length else { return nil }
    }

    fileprivate init(code: HMAC<SHA256>.MAC) { bytes = Array(code) }
}

/// The handshake data that both ends must agree on for their proofs to verify.
///
/// A proof is HMAC-SHA-256 over five fields, each preceded by its length in bytes as a big-endian 32-bit number: the label, the
/// token id, the dialer's HELLO, the acceptor's HELLO (both complete, as encoded), and the SHA-256 of the leaf certificate (DER)
/// presented on *this* connection. The certificate defeats a man in the middle, the nonces in the HELLOs prevent replay, and the
/// label prevents reflecting a proof to its sender.
///
/// | label | key |
/// | --- | --- |
/// | `gotunnel/1 dialer`, `gotunnel/1 acceptor` | the token's, see ``AuthenticationKey`` |
/// | `gotunnel/1 dialer resume`, `gotunnel/1 acceptor resume` | the session's, see ``SessionSecret`` |
package struct HandshakeTranscript: Sendable {
    package var tokenID: String
    package var dialerHello: [UInt8]
    package var acceptorHello: [UInt8]
    package var certificate: CertificateFingerprint

    /// - Parameters:
    ///   - tokenID: the id that the dialer named; empty where certificates authenticate.
    ///   - dialerHello: the complete encoding of the dialer's HELLO.
    ///   - acceptorHello: the complete encoding of the acceptor's HELLO.
    ///   - certificate: fingerprint of the acceptor's leaf certificate on this connection.
    package init(
        tokenID: String, dialerHello: some Sequence<UInt8>, acceptorHello: some Sequence<UInt8>,
        certificate: CertificateFingerprint
    ) {
        self.tokenID = tokenID
        self.dialerHello = Array(dialerHello)
        self.acceptorHello = Array(acceptorHello)
        self.certificate = certificate
    }

    /// What `side` sends to prove that it holds the token.
    package func proof(for side: HandshakeSide, key: AuthenticationKey) -> HandshakeProof {
        code(label: Self.label(side), key: key.proofKey)
    }

    /// Whether `proof` shows that `side` holds the token. Constant-time.
    package func verify(_ proof: HandshakeProof, for side: HandshakeSide, key: AuthenticationKey) -> Bool {
        isValid(proof, label: Self.label(side), key: key.proofKey)
    }

    /// What `side` sends, in addition to its ordinary proof, to prove that it holds the secret of the session to resume.
    package func resumeProof(for side: HandshakeSide, secret: SessionSecret) -> HandshakeProof {
        code(label: Self.resumeLabel(side), key: secret.key)
    }

    /// Whether `proof` shows that `side` holds the session. Constant-time.
    package func verifyResume(_ proof: HandshakeProof, for side: HandshakeSide, secret: SessionSecret) -> Bool {
        isValid(proof, label: Self.resumeLabel(side), key: secret.key)
    }

    /// The bytes that are authenticated. Every field carries its length, so no two transcripts share an encoding.
    func encoded(label: String) -> [UInt8] {
        var bytes: [UInt8] = []
        for field in [Array(label.utf8), Array(tokenID.utf8), dialerHello, acceptorHello, certificate.bytes] {
            withUnsafeBytes(of: UInt32(field.count).bigEndian) { bytes.append(contentsOf: $0) }
            bytes.append(contentsOf: field)
        }
        return bytes
    }

    private func code(label: String, key: SymmetricKey) -> HandshakeProof {
        HandshakeProof(code: HMAC<SHA256>.authenticationCode(for: encoded(label: label), using: key))
    }

    private func isValid(_ proof: HandshakeProof, label: String, key: SymmetricKey) -> Bool {
        HMAC<SHA256>.isValidAuthenticationCode(proof.bytes, authenticating: encoded(label: label), using: key)
    }

    private static func label(_ side: HandshakeSide) -> String {
        switch side {
        case .dialer: "gotunnel/1 dialer"
        case .acceptor: "gotunnel/1 acceptor"
        }
    }

    private static func resumeLabel(_ side: HandshakeSide) -> String { label(side) + " resume" }
}
