import Crypto
import FoundationEssentials

/// What a token is used for. A key for one purpose is of no use for another.
package enum KeyPurpose: Sendable, Equatable {
    /// Mutual authentication of a client and a server.
    case clientToken
    /// Mutual authentication of two servers.
    case clusterSecret
    /// Mutual authentication of a joining machine and a server.
    case invitation
    /// Mutual authentication of two servers by their `PeerKey`s.
    case peerKey
    /// Mutual authentication of two workers.
    case directLink

    /// The `info` of HKDF.
    var label: String {
        switch self {
        case .clientToken: "gotunnel/1 client token"
        case .clusterSecret: "gotunnel/1 cluster secret"
        case .invitation: "gotunnel/1 invitation"
        case .peerKey: "gotunnel/1 peer key"
        case .directLink: "gotunnel/1 direct link"
        }
    }
}

/// The keys of one token for one purpose, derived by HKDF-SHA-256 (RFC 5869) without a salt; 32 bytes, `info` = the
/// purpose's label.
package struct AuthenticationKey: Sendable, Equatable {
    package let tokenID: String
    let proofKey: SymmetricKey

    package init(_ token: Token, for purpose: KeyPurpose) {
        self.init(tokenID: token.id, material: token.material, purpose: purpose)
    }

    init(tokenID: String, material: SymmetricKey, purpose: KeyPurpose) {
        self.tokenID = tokenID
        self.proofKey = HKDF<SHA256>.deriveKey(
            inputKeyMaterial: material, info: Array(purpose.label.utf8), outputByteCount: Self.length)
    }

    /// In bytes.
    package static let length = 32

    /// A key that `reveal` returned.
    package init(tokenID: String, revealed: [UInt8]) {
        self.tokenID = tokenID
        self.proofKey = SymmetricKey(data: revealed)
    }

    /// A digest of `context` that only a holder of this key can compute, and that does not disclose the key.
    package func tag(for context: String) -> [UInt8] {
        Array(HMAC<SHA256>.authenticationCode(for: Array("gotunnel/1 tag \(context)".utf8), using: proofKey).prefix(16))
    }

    /// Constant-time.
    package func isValid(tag: [UInt8], for context: String) -> Bool {
        SymmetricKey(data: tag) == SymmetricKey(data: self.tag(for: context))
    }

    /// The key for the direct links between two workers, in either order. It discloses neither worker's key to the other.
    package func pairKey(with other: AuthenticationKey) -> [UInt8] {
        let material: [UInt8] = [reveal(), other.reveal()].sorted { $0.lexicographicallyPrecedes($1) }.flatMap(\.self)
        return AuthenticationKey(tokenID: "", material: SymmetricKey(data: material), purpose: .directLink).reveal()
    }

    /// The key itself, for the cluster's records: it authenticates as well as the token does.
    package func reveal() -> [UInt8] { proofKey.withUnsafeBytes { Array($0) } }
}

/// A secret known only to the two ends of a session. A new link must prove it to resume the session.
package struct SessionSecret: Sendable {
    /// In bytes.
    package static let length = 32

    let key: SymmetricKey

    init(_ key: SymmetricKey) { self.key = key }

    /// A secret received inside TLS or read from a handoff; `nil` unless 32 bytes.
    package init?(_ bytes: some Sequence<UInt8>) {
        let bytes = Array(bytes.prefix(SessionSecret.length + 1))
        guard bytes.count == SessionSecret.length else { return nil }
        self.init(SymmetricKey(data: bytes))
    }

    /// A new secret, chosen by the acceptor. `generator` must be cryptographically secure outside tests.
    package static func generate(using generator: inout some RandomNumberGenerator) -> SessionSecret {
        SessionSecret(SymmetricKey(data: generator.bytes(length)))
    }

    /// The secret itself, 32 bytes: for sending inside TLS and for a freeze, never for a log.
    package func reveal() -> [UInt8] { key.withUnsafeBytes { Array($0) } }
}

extension AuthenticationKey: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    package var description: String { "<key of token \(tokenID)>" }
    package var debugDescription: String { description }
    package var customMirror: Mirror { Mirror(self, children: ["tokenID": tokenID]) }
}

extension SessionSecret: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    package var description: String { "<session secret>" }
    package var debugDescription: String { description }
    package var customMirror: Mirror { Mirror(self, children: EmptyCollection()) }
}
