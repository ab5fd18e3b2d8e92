import Identity
import Support
import TunnelWire

/// The identity that this process sends in every HELLO.
package struct LocalParty: Sendable {
    package var role: WireRole
    package var name: String
    package var installation: WireID
    package var instance: WireID
    /// The cluster id in hexadecimal; empty without a cluster, or before it is bootstrapped.
    package var cluster: String
    /// Program name and version.
    package var software: String
    package var timeline = TimelineGate()

    package init(
        role: WireRole, name: String, installation: WireID, instance: WireID, cluster: String = "", software: String
    ) {
        self.role = role
        self.name = name
        self.installation = installation
        self.instance = instance
        self.cluster = cluster
        self.software = software
    }

    func hello(
        method: AuthenticationMethod, tokenID: String, nonce: [UInt8], resume: ResumeRequest?, capabilities: UInt64 = 0
    ) -> Hello {
        var hello = Hello(
            role: self.role, method: method, name: self.name, installation: self.installation, instance: self.instance,
            cluster: self.cluster, nonce: nonce, tokenID: tokenID, software: self.software, resume: resume)
        hello.capabilities |= capabilities
        hello.timeline = self.timeline.id
        return hello
    }
}

/// What a dialer authenticates with.
package enum DialerCredential: Sendable {
    /// A client token or a cluster secret, depending on the key's purpose.
    case token(AuthenticationKey)
    /// The certificate of its TLS context.
    case certificate

    var method: AuthenticationMethod {
        switch self {
        case .token: .token
        case .certificate: .certificate
        }
    }

    var tokenID: String {
        switch self {
        case .token(let key): key.tokenID
        case .certificate: ""
        }
    }
}

/// What a dialer keeps in order to resume a session over a new link.
package struct ResumeTicket: Sendable {
    package var server: WireID
    package var session: WireID
    package var secret: SessionSecret

    package init(server: WireID, session: WireID, secret: SessionSecret) {
        self.server = server
        self.session = session
        self.secret = secret
    }
}

/// Why a handshake failed. The other end gets only a code and a reason that discloses nothing.
package struct HandshakeError: Error, Sendable, CustomStringConvertible {
    package var failure: HandshakeFailure
    /// Printable text for the local log.
    package var detail: String
    /// The CLOSE to send, if any.
    package var closeFrame: Close?
    /// The CLOSE received, if the other end aborted the handshake.
    package var heard: Close?
    /// The HELLO of the server that answered in place of the one that holds the session. It is not authenticated.
    package var otherServer: Hello?
    /// The other end rejected our certificate with a TLS alert.
    var isAlert = false
    /// No TCP connection was established.
    package var isConnectFailure = false
    package var isConnectionRefused = false
    /// The connection was closed or reset during the TLS handshake, without an alert.
    package var isGreetingCut = false
    var isProxyPasswordRefused = false
    /// The server does not know this client's token, or has revoked it.
    package var isTokenRefused = false

    init(_ failure: HandshakeFailure, _ detail: String, closeFrame: Close? = nil, heard: Close? = nil) {
        self.failure = failure
        self.detail = PrintableText.clean(detail, limit: 300)
        self.closeFrame = closeFrame
        self.heard = heard
    }

    package var description: String { self.detail }

    /// What a dialer reports, whether it was told by a TLS alert or by a CLOSE.
    static let certificateRejected = "the server rejected our certificate: see its log for the reason"

    package static func malformed(_ error: WireError) -> HandshakeError {
        HandshakeError(.malformed, error.description, closeFrame: Close(.protocolViolation, error.description))
    }

    /// This end has no use for the server that answered, for now.
    static func unwanted(_ closeFrame: Close) -> HandshakeError {
        HandshakeError(.unwanted, closeFrame.reason, closeFrame: closeFrame)
    }

    /// This end rejects the other with `close`.
    static func objection(_ close: Close) -> HandshakeError {
        close.code == .forbidden ? .forbidden(close.reason) : .unwanted(close)
    }

    /// The same CLOSE for a wrong, an unknown and a missing secret.
    static func authentication(_ detail: String) -> HandshakeError {
        HandshakeError(.authentication, detail, closeFrame: Close(.authenticationFailed, "authentication failed"))
    }

    static func forbidden(_ reason: String) -> HandshakeError {
        HandshakeError(.forbidden, reason, closeFrame: Close(.forbidden, reason))
    }

    static func version(_ hello: Hello) -> HandshakeError {
        let offered = "\(hello.minimumVersion)...\(hello.maximumVersion)"
        let reason = "protocol \(offered) offered, \(Limits.protocolVersion) required: run the same version on both ends"
        return HandshakeError(.version, reason, closeFrame: Close(.versionMismatch, reason))
    }

    /// Nil unless the sender runs a release that is too old to link with.
    static func outdated(_ hello: Hello) -> HandshakeError? {
        let required: UInt64 = HelloCapability.required(of: hello.role)
        // A worker that accepts a direct link does not name its version.
        let byFeatures: String? =
            hello.capabilities & required == required
            ? nil : Version.refusal(of: hello.name, describedAs: "a version before \(Version.oldestLinked)")
        guard let reason = Version.refusal(of: hello.name, running: hello.software) ?? byFeatures else { return nil }
        return HandshakeError(.version, reason, closeFrame: Close(.versionMismatch, reason))
    }

    /// Whether the server rejected this dialer with a CLOSE or a TLS alert, so that retrying is pointless until the configuration
    /// changes. Our own rejection of the server does not count: an impostor may go away.
    package var isRefusal: Bool {
        switch self.failure {
        case .authentication, .forbidden, .version: self.heard != nil || self.isAlert
        default: false
        }
    }
}

extension DecodedFrame {
    /// Decodes a handshake frame of the expected type. A CLOSE is thrown as an error with its reason.
    func handshake<Message: WirePayload>(_ type: Message.Type) throws(HandshakeError) -> (message: Message, bytes: [UInt8]) {
        guard case .frame(let header, var payload) = self else {
            throw .malformed(WireError(.unexpected, "data before the handshake"))
        }
        do {
            let bytes = Array(payload.readableBytesView)
            if header.type == .close {
                let close = try Close(reading: &payload)
                throw HandshakeError.from(close)
            }
            guard header.type == Message.frameType else {
                throw WireError(.unexpected, "frame type \(header.code) in the handshake")
            }
            return (try Message(reading: &payload), bytes)
        } catch let error as HandshakeError {
            throw error
        } catch let error as WireError {
            throw .malformed(error)
        } catch {
            throw HandshakeError(.malformed, String(describing: error))
        }
    }
}

extension HandshakeError {
    static func from(_ close: Close) -> HandshakeError {
        let failure: HandshakeFailure =
            switch close.code {
            case .authenticationFailed: .authentication
            case .forbidden: .forbidden
            case .versionMismatch: .version
            case .notMe, .unknownSession: .resume
            case .busy: .busy
            case .superseded: .unwanted
            case .protocolViolation, .misplaced: .malformed
            default: .disconnected
            }
        return HandshakeError(failure, close.reason, heard: close)
    }
}
