import Identity
import NIOCore
import TunnelWire

/// The credentials that the acceptor checks dialers against. Replaced on reload.
package struct Authenticator: Sendable {
    package var tokens: TokenRing
    /// Nil if this server is not in a cluster and accepts no peers.
    package var peers: PeerCredentials?
    /// The version of the current certificate trust.
    package var trust: CertificateTrust.Version?

    package init(tokens: TokenRing, peers: PeerCredentials? = nil, trust: CertificateTrust.Version? = nil) {
        self.trust = trust
        self.tokens = tokens
        self.peers = peers
    }
}

/// The acceptor's half of the handshake, sans-IO. It sends its proof only after verifying the dialer's.
struct AcceptorHandshake {
    enum Step {
        case wait
        /// Find or create the session, then call `welcome`.
        case authenticated(AuthenticatedPeer)
    }

    /// ```
    /// awaitingHello → awaitingProof → authenticated
    /// ```
    private enum State {
        /// Can transition to: awaitingProof.
        case awaitingHello
        /// Can transition to: authenticated.
        case awaitingProof(Hello, HandshakeTranscript)
        /// Final.
        case authenticated(HandshakeTranscript, VerifiedToken?)
    }

    private var state = State.awaitingHello
    private let party: LocalParty
    /// The driver must keep this current, so that a token removed between HELLO and PROOF is rejected.
    var authenticator: Authenticator
    private let keys: (any DialerKeys)?
    private let certificate: CertificateFingerprint
    private let dialerCertificate: CertificateIdentity?
    private let address: String
    private let isForwarded: Bool
    private let hello: Hello

    /// - Parameters:
    ///   - certificate: the fingerprint of the leaf certificate that this process presents.
    ///   - dialerCertificate: the identity in the dialer's verified certificate, if it presented one.
    ///   - isForwarded: a peer forwards the link.
    init(
        party: LocalParty, authenticator: Authenticator, certificate: CertificateFingerprint,
        dialerCertificate: CertificateIdentity?, address: String, nonce: [UInt8], keys: (any DialerKeys)? = nil,
        isForwarded: Bool = false
    ) {
        self.keys = keys
        self.party = party
        self.authenticator = authenticator
        self.certificate = certificate
        self.dialerCertificate = dialerCertificate
        self.address = address
        self.isForwarded = isForwarded
        self.hello = party.hello(
            method: .token, tokenID: "\(certificate)", nonce: nonce, resume: nil,
            capabilities: isForwarded ? HelloCapability.forwarded : 0)
    }

    /// The first frame.
    func start() -> ByteBuffer { self.hello.frame() }

    mutating func receive(_ frame: DecodedFrame) throws(HandshakeError) -> Step {
        switch self.state {
        case .awaitingHello:
            let (dialer, bytes) = try frame.handshake(Hello.self)
            guard self.hello.commonVersion(with: dialer) != nil else { throw .version(dialer) }
            try self.admit(dialer)
            let transcript = HandshakeTranscript(
                tokenID: dialer.tokenID, dialerHello: bytes, acceptorHello: self.hello.payload().readableBytesView,
                certificate: self.certificate)
            self.state = .awaitingProof(dialer, transcript)
            return .wait
        case .awaitingProof(let dialer, let transcript):
            let (proof, _) = try frame.handshake(Proof.self)
            let token = try self.authenticate(dialer, proof, transcript)
            self.state = .authenticated(transcript, token)
            return .authenticated(
                AuthenticatedPeer(
                    hello: dialer, token: token, address: self.address, transcript: transcript,
                    resumeProof: HandshakeProof(proof.session), isForwarded: self.isForwarded))
        case .authenticated:
            throw .malformed(WireError(.unexpected, "a frame before the WELCOME"))
        }
    }

    /// Our PROOF and the WELCOME. `secret` is the session secret, used to prove a resume; a control link has none.
    func welcome(_ welcome: Welcome, secret: SessionSecret?) -> ByteBuffer? {
        guard case .authenticated(let transcript, let token) = self.state else { return nil }
        let link = token.map { transcript.proof(for: .acceptor, key: $0.key).bytes } ?? []
        let session = welcome.resumed ? secret.map { transcript.resumeProof(for: .acceptor, secret: $0).bytes } : nil
        var frames = Proof(link: link, session: session ?? []).frame()
        frames.writeImmutableBuffer(welcome.frame())
        return frames
    }

    /// Throws unless a dialer of this role may proceed to authentication.
    private func admit(_ dialer: Hello) throws(HandshakeError) {
        guard dialer.role == .client || self.authenticator.peers != nil else {
            throw .forbidden("this server has no cluster section and accepts no peers: configure a cluster secret on both")
        }
        guard dialer.role == .client || !self.isForwarded else { throw .forbidden("a server's link cannot be forwarded") }
        guard dialer.resume == nil || !(dialer.isControlLink || dialer.isRequestLink) else {
            throw .malformed(WireError(.unexpected, "a control or request link has no session to resume"))
        }
    }

    private func authenticate(
        _ dialer: Hello, _ proof: Proof, _ transcript: HandshakeTranscript
    ) throws(HandshakeError) -> VerifiedToken? {
        let token: VerifiedToken? =
            switch dialer.method {
            case .token: try self.verifyToken(dialer, proof, transcript)
            case .certificate: try self.verifyCertificate(dialer)
            }
        if dialer.role == .server, !dialer.isRequestLink, let objection = PeerCheck.objection(to: dialer, of: self.party) {
            throw .objection(objection)
        }
        return token
    }

    /// Client tokens and cluster secrets are in separate rings, so a secret of the wrong kind is treated as unknown.
    private func verifyToken(
        _ dialer: Hello, _ proof: Proof, _ transcript: HandshakeTranscript
    ) throws(HandshakeError) -> VerifiedToken? {
        let candidate: TokenCandidate? =
            switch dialer.role {
            case .client:
                self.keys?.key(for: dialer).map(TokenCandidate.init) ?? self.authenticator.tokens.lookup(dialer.tokenID)
            case .server:
                self.keys?.key(for: dialer).map(TokenCandidate.init)
                    ?? self.authenticator.peers?.secrets.lookup(dialer.tokenID)
            }
        guard let link = HandshakeProof(proof.link), let token = candidate?.verify(link, over: transcript) else {
            throw .authentication("wrong or unknown token from \(self.who(dialer))")
        }
        guard token.permits(client: dialer.name) else {
            throw .forbidden("the token \(token.id) is not for the client name \(dialer.name)")
        }
        return token
    }

    /// TLS has verified the chain; this checks that the certificate matches the dialer's role and name.
    private func verifyCertificate(_ dialer: Hello) throws(HandshakeError) -> VerifiedToken? {
        guard let identity = self.dialerCertificate else {
            throw .authentication("no certificate from \(self.who(dialer)), although it chose certificate authentication")
        }
        let needed: CertificateRole = dialer.role == .server ? .server : .client
        guard identity.role == needed else {
            throw .forbidden("expected a \(needed.rawValue) certificate, got a \(identity.role.rawValue) certificate")
        }
        guard identity.name == dialer.name else {
            throw .forbidden("the certificate is for \(identity.name), not for \(dialer.name)")
        }
        guard dialer.role == .client || self.authenticator.peers?.acceptsCertificates == true else {
            throw .forbidden("this server authenticates peers with a cluster secret: configure it instead of the certificate")
        }
        return nil
    }

    private func who(_ dialer: Hello) -> String { "\(dialer.name) from \(self.address)" }
}
