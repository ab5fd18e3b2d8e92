import Crypto
import Support

/// The tokens that an acceptor accepts, all for one purpose. A reload replaces the whole ring.
package struct TokenRing: Sendable {
    /// One token of the configuration.
    package struct Entry: Sendable {
        package let token: Token
        /// The names of the clients that may use it. `nil` makes it shared: its holder can use any client name.
        package let clients: [NamePattern]?
        /// The token's name in the configuration, for display.
        package let label: String?

        package init(_ token: Token, clients: [NamePattern]? = nil, label: String? = nil) {
            self.token = token
            self.clients = clients
            self.label = label
        }
    }

    package let purpose: KeyPurpose
    /// The ids of all tokens, sorted.
    package let ids: [String]
    /// The ids of the tokens that are bound to no names, sorted: each deserves a warning at start.
    package var sharedIDs: [String] { ids.filter { holders[$0]?.isShared ?? false } }

    private let holders: [String: TokenHolder]
    private let decoy: AuthenticationKey

    /// - Parameters:
    ///   - entries: the tokens. If empty, every dialer is rejected.
    ///   - purpose: what they are for.
    ///   - others: secrets for another purpose, which must not be among the tokens. If a client token were also a cluster secret,
    ///     a client could impersonate a server.
    ///   - generator: makes the decoy key for unknown ids; must be cryptographically secure outside tests.
    package init(
        _ entries: [Entry], for purpose: KeyPurpose, distinctFrom others: [Token] = [],
        using generator: inout some RandomNumberGenerator
    ) throws(TokenRingError) {
        var holders: [String: TokenHolder] = [:]
        // By digest, since comparing all pairs of a fleet's tokens would take minutes.
        var idsBySecret: [SHA256Digest: String] = [:]
        for entry in entries {
            let token = entry.token
            if others.contains(where: token.hasSameSecret(as:)) { throw .servesTwoPurposes(id: token.id) }
            if let twin = idsBySecret.updateValue(
                token.id, forKey: token.material.withUnsafeBytes { SHA256.hash(data: Array($0)) })
            {
                throw .sameSecret(id: twin, otherID: token.id)
            }
            let holder = TokenHolder(key: AuthenticationKey(token, for: purpose), clients: entry.clients, label: entry.label)
            guard holders.updateValue(holder, forKey: token.id) == nil else { throw .duplicateID(token.id) }
        }
        self.purpose = purpose
        self.holders = holders
        self.ids = holders.keys.sorted()
        self.decoy = AuthenticationKey(tokenID: "", material: SymmetricKey(data: generator.bytes(32)), purpose: purpose)
    }

    /// What to verify a dialer's proof against. An unknown id gets a candidate as well, with a random key, so that it takes the
    /// same path, the same time and the same error as a wrong proof.
    package func lookup(_ id: String) -> TokenCandidate {
        let holder = holders[id]
        return TokenCandidate(key: holder?.key ?? decoy, holder: holder)
    }

    /// The token with this id, for a session that has proved it earlier.
    package func token(withID id: String) -> VerifiedToken? { holders[id].map(VerifiedToken.init) }

    /// The ids, sorted, of the tokens that `newer` no longer has, or has with another secret: their sessions end.
    package func removedIDs(by newer: TokenRing) -> [String] {
        ids.filter { holders[$0]?.key.proofKey != newer.holders[$0]?.key.proofKey }
    }
}

/// The result of a lookup. It can verify a proof, and reveals nothing about the token until that succeeds.
package struct TokenCandidate: Sendable {
    let key: AuthenticationKey
    fileprivate let holder: TokenHolder?

    /// The token, if `proof` shows that the dialer holds it. `nil` for a wrong proof and for an unknown id alike.
    package func verify(_ proof: HandshakeProof, over transcript: HandshakeTranscript) -> VerifiedToken? {
        let isProved = transcript.verify(proof, for: .dialer, key: key)
        guard isProved, let holder else { return nil }
        return VerifiedToken(holder: holder)
    }
}

extension TokenCandidate {
    /// A key that is in no ring. It is bound to the name under which it was found.
    package init(_ key: AuthenticationKey) {
        self.init(key: key, holder: TokenHolder(key: key, clients: [.any], label: nil))
    }
}

/// A token that the other end has proved to hold. Only now may the acceptor use its key.
package struct VerifiedToken: Sendable {
    fileprivate let holder: TokenHolder

    package var id: String { holder.key.tokenID }
    /// The token's name in the configuration, if any.
    package var label: String? { holder.label }
    /// Whether it is bound to no client names.
    package var isShared: Bool { holder.isShared }
    /// For the acceptor's own proof and for the session's secret.
    package var key: AuthenticationKey { holder.key }

    /// Whether a client called `name` may use the token.
    package func permits(client name: String) -> Bool { holder.permits(client: name) }

    /// Whether it lists this very name, and not only a pattern that matches it.
    package func names(client name: String) -> Bool { holder.clients?.contains { $0.isExact && $0.matches(name) } ?? false }
}

private struct TokenHolder: Sendable {
    let key: AuthenticationKey
    let clients: [NamePattern]?
    let label: String?

    var isShared: Bool { clients == nil }

    func permits(client name: String) -> Bool {
        clients?.contains { $0.matches(name) } ?? true
    }
}

/// Why a set of tokens is invalid.
package enum TokenRingError: Error, Equatable, CustomStringConvertible {
    case duplicateID(String)
    case sameSecret(id: String, otherID: String)
    /// The same secret is a client token and a cluster secret.
    case servesTwoPurposes(id: String)

    package var description: String {
        switch self {
        case .duplicateID(let id):
            "two tokens have the id \(id): remove one, or make a new one with `gotunnelctl token new`"
        case .sameSecret(let id, let otherID) where id == otherID:
            "the token \(id) is listed twice: remove one of the two"
        case .sameSecret(let id, let otherID):
            "the tokens \(id) and \(otherID) have the same secret: make a new one with `gotunnelctl token new`"
        case .servesTwoPurposes(let id):
            "the token \(id) is both a client token and a cluster secret, so that any client could pose as a server: "
                + "make another with `gotunnelctl token new`"
        }
    }
}
