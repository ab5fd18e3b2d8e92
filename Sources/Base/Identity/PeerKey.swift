import Crypto
import FoundationEssentials
import StateFiles

/// A server's own X25519 key, `peer.key` in its state directory. Two servers authenticate each other with their keys to pass on a
/// new cluster secret, which a third that knows only the old secret must not learn.
package struct PeerKey: Sendable {
    /// Takes the place of a token's id in the handshake.
    package static let tokenID = "peer-key"

    private let key: Curve25519.KeyAgreement.PrivateKey

    /// A new key.
    package init() { self.key = Curve25519.KeyAgreement.PrivateKey() }

    private init(key: Curve25519.KeyAgreement.PrivateKey) { self.key = key }

    /// Nil if there is none.
    package static func load(directory: String) throws(StateProblem) -> PeerKey? {
        guard let file = try StateFile.read(Self.path(in: directory)) else { return nil }
        guard let bytes = Hex.bytes(file.text.filter { !$0.isWhitespace }),
            let key = try? Curve25519.KeyAgreement.PrivateKey(rawRepresentation: bytes)
        else {
            throw StateProblem(.damaged, at: file.path, "is not a key", hint: "remove it; the server then creates a new one")
        }
        return PeerKey(key: key)
    }

    package static func loadOrCreate(directory: String) throws(StateProblem) -> PeerKey {
        if let key = try Self.load(directory: directory) { return key }
        let new = PeerKey()
        try StateFile.write(Array("\(Hex.text(new.key.rawRepresentation))\n".utf8), to: Self.path(in: directory), mode: 0o600)
        return new
    }

    private static func path(in directory: String) -> String { "\(directory)/peer.key" }

    package var publicKey: [UInt8] { Array(self.key.publicKey.rawRepresentation) }

    /// The key that only this server and the owner of `publicKey` can compute; nil if that is invalid.
    package func authenticationKey(with publicKey: [UInt8]) -> AuthenticationKey? {
        guard let other = try? Curve25519.KeyAgreement.PublicKey(rawRepresentation: publicKey),
            let secret = try? self.key.sharedSecretFromKeyAgreement(with: other)
        else { return nil }
        // A key of low order gives a secret of zeros, which anyone can compute (RFC 7748, 6.1). swift-crypto 4 does not check.
        guard secret.withUnsafeBytes({ $0.reduce(0, |) }) != 0 else { return nil }
        return AuthenticationKey(tokenID: Self.tokenID, material: SymmetricKey(data: secret), purpose: .peerKey)
    }
}
