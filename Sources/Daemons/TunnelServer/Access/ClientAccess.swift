import ClusterAPI
import ClusterRecords
import Identity
import TunnelWire

/// The one rule for who may use a client name. Pure. It decides on a new session, and again on every session, registration and
/// relayed stream whenever one of its inputs changes, so nothing stays that would no longer be admitted.
struct ClientAccess {
    struct Denial: Error, Equatable {
        let reason: String
    }

    let rules: ServerRules
    let records: Records
    /// See `SplitVerdict.revokedElsewhere`.
    var revokedElsewhere: Set<String> = []
    /// Whether a Kubernetes Node of this name is reached through its client.
    let isTunnelled: (String) -> Bool

    /// What the token of a session on this server proves now, if the client may have the session.
    /// - Parameters:
    ///   - tokenID: nil with a certificate.
    ///   - key: nil after a handoff, until the client has proved it to this process.
    ///   - earlier: the result of the last call for this session.
    func admit(
        _ name: String, tokenID: String?, key: AuthenticationKey?, earlier: ClientCredential? = nil
    ) -> Result<ClientCredential, Denial> {
        guard let credential = tokenID.map({ self.credential(of: name, tokenID: $0, key: key) }) ?? .named else {
            guard case .enrolled? = earlier else { return .failure(Denial(reason: "the token of this session was removed")) }
            return .failure(Self.revoked(name))
        }
        if let denial = self.denial(of: name, with: credential) { return .failure(denial) }
        if case .refused(let reason) = self.rules.policy.mayConnect(client: name) { return .failure(Denial(reason: reason)) }
        return .success(credential)
    }

    private func credential(of name: String, tokenID: String, key: AuthenticationKey?) -> ClientCredential? {
        func isProved(_ known: AuthenticationKey) -> Bool { known.tokenID == tokenID && (key == nil || key == known) }
        if let known = self.records.worker(name)?.key(withID: tokenID), isProved(known) { return .enrolled(tokenID: tokenID) }
        guard let token = self.rules.tokens?.token(withID: tokenID), isProved(token.key), token.permits(client: name) else {
            return nil
        }
        return token.isShared ? .shared : token.names(client: name) ? .named : .pattern
    }

    /// Why this credential does not entitle a client to the name, on whichever server it has a session; nil if it does.
    /// - Parameter credential: nil for a session that was handed over without one; its server has checked it.
    func denial(of name: String, with credential: ClientCredential?) -> Denial? {
        switch credential {
        case .enrolled where self.revokedElsewhere.contains(name): Self.revoked(name)
        case .enrolled(let tokenID): self.records.worker(name)?.key(withID: tokenID) != nil ? nil : Self.revoked(name)
        case .shared where self.isTunnelled(name):
            Denial(reason: "\(name) is a Kubernetes node: use a certificate, or a token with clients: [\(name)]")
        case .shared where self.records.worker(name) != nil:
            Denial(reason: "\(name) is an enrolled worker: a shared token cannot use its name")
        case .pattern where self.records.worker(name) != nil:
            Denial(reason: "\(name) is an enrolled worker: a token for a pattern cannot use its name")
        case .shared, .pattern, .named, nil: nil
        }
    }

    /// Whether this server dials a service for a stream that another has relayed.
    func access(to service: String, relayed open: Open) -> AccessDecision {
        guard let client = open.client else { return .allowed }
        return self.denial(of: client, with: open.credential).map { .refused($0.reason) }
            ?? self.rules.policy.mayUse(service: service, client: client)
    }

    /// The routes that this server accepts of those that another has allowed its client.
    func routes(_ claims: RouteClaims, of client: String) -> RouteClaims? {
        guard self.rules.policy.mayConnect(client: client).isAllowed else { return nil }
        // Without a policy of its own, a server has nothing to object to.
        guard !self.rules.claims.isEmpty else { return claims }
        var allowed: RouteClaims = self.rules.claims.review(claims, of: client, isBoundToName: true).allowed
        allowed.locator = claims.locator
        allowed.isOrdinaryNode = claims.isOrdinaryNode
        return allowed
    }

    private static func revoked(_ name: String) -> Denial {
        Denial(reason: "the credential of \(name) was revoked: join again with a new invitation")
    }
}
