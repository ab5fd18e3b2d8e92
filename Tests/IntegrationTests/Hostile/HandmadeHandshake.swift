import Identity
import NIOCore
import TestKit
import TunnelTransport
import TunnelWire

/// The identity that a scripted client claims.
struct HandmadeClient: Sendable {
    var name: String
    var token: Token
    var installation = WireID.fresh()
    var instance = WireID.fresh()
    /// The id in the HELLO; by default the token's own.
    var tokenID: String?
    var software = "handmade"
    var resume: ResumeRequest?
    /// The secret that authenticates a resume.
    var secret: SessionSecret?

    init(name: String, token: Token) {
        self.name = name
        self.token = token
    }

    var hello: Hello {
        var rng = SystemRandomNumberGenerator()
        return Hello(
            role: .client, method: .token, name: self.name, installation: self.installation, instance: self.instance,
            cluster: "", nonce: (0..<32).map { _ in UInt8.random(in: 0...255, using: &rng) },
            tokenID: self.tokenID ?? self.token.id, software: self.software, resume: self.resume)
    }

    /// Returns a link with a session on it, or throws the CLOSE.
    func connect(port: Int, source: String? = nil) async throws -> HandmadeSession {
        let clientHello = HandmadeLink.ClientHello(hostName: Placement.hostName(client: self.name), source: source)
        let link = try await HandmadeLink.dial(port: port, clientHello: clientHello)
        return try await self.join(link)
    }

    /// A link whose handshake lacks only the PROOF.
    func almostConnect(port: Int) async throws -> (link: HandmadeLink, proof: Proof) {
        let link = try await HandmadeLink.dial(
            port: port, clientHello: HandmadeLink.ClientHello(hostName: Placement.hostName(client: self.name)))
        try await link.waitForTLS()
        let mine = self.hello
        try await link.send(mine)
        let (_, transcript) = try await self.transcript(link, mine)
        let key = AuthenticationKey(self.token, for: .clientToken)
        return (link, Proof(link: transcript.proof(for: .dialer, key: key).bytes, session: []))
    }

    /// The dialer's half of the handshake on an established link.
    func join(_ link: HandmadeLink) async throws -> HandmadeSession {
        try await link.waitForTLS()
        let mine = self.hello
        try await link.send(mine)
        let (server, transcript) = try await self.transcript(link, mine)
        let key = AuthenticationKey(self.token, for: .clientToken)
        let resumeProof = self.secret.map { transcript.resumeProof(for: .dialer, secret: $0).bytes }
        // A server that refuses the HELLO may be gone already; its CLOSE is read below.
        try? await link.send(Proof(link: transcript.proof(for: .dialer, key: key).bytes, session: resumeProof ?? []))
        var proofPayload = try await link.next(.proof)
        let proof = try Proof(reading: &proofPayload)
        guard let answer = HandshakeProof(proof.link), transcript.verify(answer, for: .acceptor, key: key) else {
            throw TestError("a valid proof from the server")
        }
        var payload = try await link.next(.welcome)
        return HandmadeSession(link: link, server: server, welcome: try Welcome(reading: &payload))
    }

    /// Reads the server's HELLO and builds the transcript that the proofs cover.
    func transcript(_ link: HandmadeLink, _ mine: Hello) async throws -> (server: Hello, HandshakeTranscript) {
        var payload = try await link.next(.hello)
        let bytes = Array(payload.readableBytesView)
        let server = try Hello(reading: &payload)
        guard let certificate = link.certificate else { throw TestError("a certificate") }
        let transcript = HandshakeTranscript(
            tokenID: mine.tokenID, dialerHello: mine.payload().readableBytesView, acceptorHello: bytes, certificate: certificate)
        return (server, transcript)
    }
}

/// A session that the server takes for that of a well-behaved client.
struct HandmadeSession: Sendable {
    let link: HandmadeLink
    let server: Hello
    let welcome: Welcome
}

extension WireID {
    static func fresh() -> WireID {
        var rng = SystemRandomNumberGenerator()
        return WireID.random(using: &rng)
    }
}
