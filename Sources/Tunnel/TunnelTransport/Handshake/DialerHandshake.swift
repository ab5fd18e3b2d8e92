import Identity
import NIOCore
import TunnelWire

/// The dialer's half of a handshake, sans-IO: HELLO, PROOF, then the acceptor's PROOF and WELCOME.
struct DialerHandshake {
    /// The acceptor's identity and the session that the link now carries.
    struct Result {
        var peer: Hello
        var welcome: Welcome
    }

    enum Step {
        case wait
        /// The other end has identified itself, not yet with proof. Call `prove` to continue.
        case meet(Hello)
        case done(Result)
    }

    /// ```
    /// awaitingHello → met → awaitingProof → awaitingWelcome → finished
    /// ```
    private enum State {
        /// Can transition to: met.
        case awaitingHello
        /// Can transition to: awaitingProof.
        case met(peer: Hello, HandshakeTranscript)
        /// Can transition to: awaitingWelcome.
        case awaitingProof(peer: Hello, HandshakeTranscript)
        /// Can transition to: finished.
        case awaitingWelcome(peer: Hello)
        case finished
    }

    private var state = State.awaitingHello
    private let credential: DialerCredential
    private let ticket: ResumeTicket?
    private let purpose: LinkPurpose
    private let certificate: CertificateFingerprint
    private let serverCertificate: CertificateIdentity?
    private let hello: Hello
    private let helloPayload: ByteBuffer

    /// - Parameters:
    ///   - certificate: the fingerprint of the server's leaf certificate on this connection.
    ///   - serverCertificate: the identity in that certificate, if a trusted CA signed it.
    ///   - received: bytes of sequenced frames received in the session that `ticket` is for.
    ///   - padding: zeros after the HELLO's last field, which the acceptor ignores.
    init(
        party: LocalParty, credential: DialerCredential, certificate: CertificateFingerprint,
        serverCertificate: CertificateIdentity? = nil, ticket: ResumeTicket?, received: UInt64, nonce: [UInt8],
        purpose: LinkPurpose = .client, padding: Int = 0
    ) {
        self.credential = credential
        self.ticket = ticket
        self.purpose = purpose
        self.certificate = certificate
        self.serverCertificate = serverCertificate
        let resume = ticket.map { ResumeRequest(server: $0.server, session: $0.session, received: received) }
        self.hello = party.hello(
            method: credential.method, tokenID: credential.tokenID, nonce: nonce, resume: resume,
            capabilities: purpose.capability)
        var payload = self.hello.payload()
        payload.writeRepeatingByte(0, count: padding)
        self.helloPayload = payload
    }

    /// The first frame.
    func start() -> ByteBuffer {
        var frame = ByteBuffer(integer: FrameHeader(stream: 0, type: .hello, length: self.helloPayload.readableBytes).packed)
        frame.writeImmutableBuffer(self.helloPayload)
        return frame
    }

    mutating func receive(_ frame: DecodedFrame) throws(HandshakeError) -> Step {
        switch self.state {
        case .awaitingHello:
            let (peer, bytes) = try frame.handshake(Hello.self)
            return try self.answer(peer, bytes)
        case .awaitingProof(let peer, let transcript):
            let (proof, _) = try frame.handshake(Proof.self)
            try self.verify(proof, transcript)
            self.state = .awaitingWelcome(peer: peer)
            return .wait
        case .awaitingWelcome(let peer):
            let (welcome, _) = try frame.handshake(Welcome.self)
            guard self.isAnswer(welcome) else {
                throw .malformed(WireError(.malformed, "WELCOME does not match the HELLO"))
            }
            self.state = .finished
            return .done(Result(peer: peer, welcome: welcome))
        case .met:
            throw .malformed(WireError(.unexpected, "frame received before our PROOF was sent"))
        case .finished:
            throw .malformed(WireError(.unexpected, "frame received after the handshake"))
        }
    }

    /// A resumed session already has its secret and a control or request link has no session; every other WELCOME must carry a secret.
    private func isAnswer(_ welcome: Welcome) -> Bool {
        guard welcome.resumed == (self.ticket != nil) else { return false }
        return welcome.secret.count == (welcome.resumed || self.purpose.capability != 0 ? 0 : SessionSecret.length)
    }

    private mutating func answer(_ peer: Hello, _ bytes: [UInt8]) throws(HandshakeError) -> Step {
        guard peer.role == .server else { throw .forbidden("the other end is not a server") }
        guard self.hello.commonVersion(with: peer) != nil else { throw .version(peer) }
        if let named = self.serverCertificate?.name, named != peer.name {
            throw .forbidden("the server's name is \(peer.name), but its certificate is for \(named)")
        }
        if let ticket = self.ticket, ticket.server != peer.instance {
            let reason = "another server instance answers at this address"
            var error = HandshakeError(.resume, reason, closeFrame: Close(.notMe, reason), heard: Close(.notMe, reason))
            error.otherServer = peer
            throw error
        }
        let transcript = HandshakeTranscript(
            tokenID: self.hello.tokenID, dialerHello: self.helloPayload.readableBytesView, acceptorHello: bytes,
            certificate: self.certificate)
        self.state = .met(peer: peer, transcript)
        return .meet(peer)
    }

    /// This end's PROOF. Call once the other end's HELLO has been accepted. Throws if that end is too old.
    mutating func prove() throws(HandshakeError) -> ByteBuffer {
        guard case .met(let peer, let transcript) = self.state else {
            throw .malformed(WireError(.unexpected, "PROOF requested in the wrong state"))
        }
        if let refusal = HandshakeError.outdated(peer) { throw refusal }
        self.state = .awaitingProof(peer: peer, transcript)
        let link: [UInt8] =
            switch self.credential {
            case .token(let key): transcript.proof(for: .dialer, key: key).bytes
            case .certificate: []
            }
        let session = self.ticket.map { transcript.resumeProof(for: .dialer, secret: $0.secret).bytes }
        return Proof(link: link, session: session ?? []).frame()
    }

    private func verify(_ proof: Proof, _ transcript: HandshakeTranscript) throws(HandshakeError) {
        if case .token(let key) = self.credential {
            guard let link = HandshakeProof(proof.link), transcript.verify(link, for: .acceptor, key: key) else {
                throw .authentication("the server's proof of the token is invalid: it may be the wrong server or an impostor")
            }
        }
        if let ticket = self.ticket {
            guard let session = HandshakeProof(proof.session),
                transcript.verifyResume(session, for: .acceptor, secret: ticket.secret)
            else { throw .authentication("the server's proof of the session secret is invalid") }
        }
    }
}
