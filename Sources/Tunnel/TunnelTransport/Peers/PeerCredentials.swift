import Identity
import Support
import TunnelWire

/// How an acceptor authenticates the other servers of its cluster.
package struct PeerCredentials: Sendable {
    /// The cluster secrets, old and new during a rotation; all for ``KeyPurpose/clusterSecret``.
    package var secrets: TokenRing
    /// Whether a certificate for `gotunnel://CLUSTER/server/NAME` is accepted too.
    package var acceptsCertificates: Bool

    package init(secrets: TokenRing, acceptsCertificates: Bool = false) {
        assert(secrets.purpose == .clusterSecret, "a client token would open the cluster")
        self.secrets = secrets
        self.acceptsCertificates = acceptsCertificates
    }

    /// - Parameters:
    ///   - secrets: the cluster secrets, starting with the one that this server dials with.
    ///   - clientTokens: must not be among the secrets.
    ///   - generator: must be cryptographically secure outside tests.
    package init(
        secrets: [Token], distinctFrom clientTokens: [Token], acceptsCertificates: Bool = false,
        using generator: inout some RandomNumberGenerator
    ) throws(TokenRingError) {
        let ring = try TokenRing(
            secrets.map { TokenRing.Entry($0) }, for: .clusterSecret, distinctFrom: clientTokens, using: &generator)
        self.init(secrets: ring, acceptsCertificates: acceptsCertificates)
    }
}

extension DialerCredential {
    /// The credential with which a server authenticates to its peers.
    package static func clusterSecret(_ secret: Token) -> DialerCredential {
        .token(AuthenticationKey(secret, for: .clusterSecret))
    }
}

/// Checks that two servers belong to the same cluster. The dialer checks before it sends its proof, the acceptor after verifying
/// it.
package enum PeerCheck {
    /// The CLOSE that rejects `peer`; nil if it is a valid peer.
    package static func objection(to peer: Hello, of own: LocalParty) -> Close? {
        if peer.installation == own.installation {
            guard peer.name == own.name else {
                return Close(
                    .forbidden,
                    "\(short(peer.name)) has a copy of the state directory of \(short(own.name)): start it with an empty one")
            }
            return Close(.superseded, "this server dialled itself: remove its own address from its peers")
        }
        if !own.cluster.isEmpty, !peer.cluster.isEmpty, own.cluster != peer.cluster {
            return Close(
                .forbidden,
                "\(short(peer.name)) belongs to cluster \(id(peer.cluster)), \(short(own.name)) to \(id(own.cluster)): "
                    + "correct peers, or join with an empty state_dir")
        }
        if own.timeline.refuses(peer) {
            return Close(
                .forbidden, "\(short(own.name)) was restored from a backup without \(short(peer.name)): see gotunnelctl doctor")
        }
        if peer.name == own.name {
            return Close(.forbidden, "two servers are called \(short(own.name)): give each a unique name")
        }
        return nil
    }

    /// Truncated so that the hint still fits into the CLOSE reason.
    private static func short(_ name: String) -> String { PrintableText.clean(name, limit: 28) }
    private static func id(_ cluster: String) -> String { PrintableText.clean(cluster, limit: 32) }
}

/// What a link between two servers was authenticated with. The link lasts only as long as that is still accepted.
package enum PeerCredential: Equatable, Sendable {
    case secret(AuthenticationKey)
    /// A certificate that this trust has verified.
    case certificate(CertificateTrust.Version?)
}

extension AuthenticatedPeer {
    /// Meaningful only if the dialer is a server.
    package var peerCredential: PeerCredential { self.token.map { .secret($0.key) } ?? .certificate(self.certificate?.trust) }
}
