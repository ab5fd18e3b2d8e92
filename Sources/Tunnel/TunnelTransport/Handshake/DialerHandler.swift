import Identity
import NIOCore
import NIOTLS
import TLSAPI
import TunnelWire

/// An authenticated link, ready to carry a session.
package struct DialedLink {
    let link: LinkHandler
    /// Bytes received after the handshake.
    let unread: ByteBuffer
    /// The received count that this end sent in its HELLO.
    let received: UInt64
    /// The server that answered.
    package let peer: Hello
    package let welcome: Welcome
    package var remoteAddress: String
    /// The server's certificate, if a trusted CA signed it.
    package var certificate: VerifiedCertificate?
    var fingerprint: CertificateFingerprint?
}

/// Drives the dialer's handshake on one connection, then replaces itself with a `LinkHandler`.
final class DialerHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    struct Setup {
        var party: LocalParty
        var credential: DialerCredential
        var pins: CertificatePins
        var ticket: ResumeTicket?
        var received: UInt64
        /// The handshake timeout, counted from when TCP connects.
        var limit: TimeAmount
        var purpose = LinkPurpose.client
        /// Returns nil to accept the server that answered, or the CLOSE to send it.
        var vet: NIOLoopBound<(Hello) -> Close?>
        /// See ``LinkDialer/takeOver``.
        var takeOver: NIOLoopBound<() -> UInt64?>?
    }

    private var setup: Setup
    private let seen: SeenCertificate
    private var decoder = FrameDecoder(isHandshake: true)
    /// The server's certificate, once TLS is established.
    private var fingerprint: CertificateFingerprint?
    private var handshake: DialerHandshake?
    private var completion: ((Result<DialedLink, HandshakeError>) -> Void)?
    private var failure: HandshakeError?
    private var isOver = false
    private var hasFrame = false
    private var timer: Scheduled<Void>?

    init(setup: Setup, seen: SeenCertificate) {
        self.setup = setup
        self.seen = seen
    }

    /// `completion` is called once.
    func whenDone(_ completion: @escaping (Result<DialedLink, HandshakeError>) -> Void) {
        if let failure = self.failure {
            completion(.failure(failure))
            return
        }
        self.completion = completion
    }

    func handlerAdded(context: ChannelHandlerContext) {
        guard context.channel.isActive else {
            self.channelInactive(context: context)
            return
        }
        self.timer = context.eventLoop.assumeIsolated().scheduleTask(in: self.setup.limit) {
            self.fail(context, HandshakeError(.timeout, "no answer within \(self.setup.limit.text)"))
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.timer?.cancel() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let event = event as? TLSUserEvent, case .handshakeCompleted(let agreed) = event else {
            context.fireUserInboundEventTriggered(event)
            return
        }
        guard agreed == TLSContext.applicationProtocol, let fingerprint = self.seen.value.fingerprint else {
            self.fail(context, .stranger(presenting: self.seen.value.leaf))
            return
        }
        guard self.setup.pins.accept(fingerprint) else {
            let reason = "the server's certificate (sha256:\(fingerprint)) is not among server_pins; \(HandshakeError.frontHint)"
            self.fail(context, HandshakeError(.authentication, reason))
            return
        }
        guard self.isServerVouchedFor else {
            let reason = "cannot verify the server: certificate authentication needs a CA to trust or server_pins"
            self.fail(context, HandshakeError(.authentication, reason))
            return
        }
        self.fingerprint = fingerprint
        if self.setup.takeOver == nil { self.sendHello(context) }
    }

    /// Our HELLO fixes the received count, so it waits for the server's: the session keeps its link unless this one is right.
    private func takeOver(after frame: DecodedFrame, _ context: ChannelHandlerContext) throws(HandshakeError) {
        guard let takeOver = self.setup.takeOver.take() else { return }
        let unwanted = HandshakeError.unwanted(Close(.superseded, "the client keeps its present link"))
        guard try frame.handshake(Hello.self).message.instance == self.setup.ticket?.server, let received = takeOver.value()
        else { throw unwanted }
        self.setup.received = received
        self.sendHello(context)
    }

    private func sendHello(_ context: ChannelHandlerContext) {
        guard let fingerprint = self.fingerprint else { return }
        var rng = SystemRandomNumberGenerator()
        let handshake = DialerHandshake(
            party: self.setup.party, credential: self.setup.credential, certificate: fingerprint,
            serverCertificate: self.seen.value.identity, ticket: self.setup.ticket, received: self.setup.received,
            nonce: rng.nonce(), purpose: self.setup.purpose, padding: PacketLossWatch.padding(on: context.channel))
        self.handshake = handshake
        context.writeAndFlush(self.wrapOutboundOut(handshake.start()), promise: nil)
    }

    /// A token authenticates both ends. Without one, only TLS can authenticate the server.
    private var isServerVouchedFor: Bool {
        guard case .certificate = self.setup.credential else { return true }
        return self.seen.value.identity != nil || !self.setup.pins.fingerprints.isEmpty
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isOver else { return }
        self.decoder.feed(self.unwrapInboundIn(data))
        do {
            while !self.isOver, let frame = try self.decoder.next() {
                self.hasFrame = true
                try self.takeOver(after: frame, context)
                switch try self.handshake?.receive(frame) {
                case .done(let result): try self.finish(context, result)
                case .meet(let peer):
                    try HandshakeError.checkNoFront(before: peer, presented: self.seen.value.fingerprint)
                    if let closeFrame = self.setup.vet.value(peer) { throw HandshakeError.objection(closeFrame) }
                    if let proof = try self.handshake?.prove() {
                        context.writeAndFlush(self.wrapOutboundOut(proof), promise: nil)
                    }
                case .wait, nil: break
                }
            }
        } catch let error as HandshakeError {
            self.fail(context, self.explained(error))
        } catch is WireError where !self.hasFrame {
            self.fail(context, HandshakeError(.malformed, "the answer is not a gotunnel server's; \(HandshakeError.frontHint)"))
        } catch let error as WireError {
            self.fail(context, .malformed(error))
        } catch {
            self.fail(context, HandshakeError(.malformed, String(describing: error)))
        }
    }

    /// The server gives an unauthenticated dialer no details, so add what this end knows: which secret it used.
    private func explained(_ error: HandshakeError) -> HandshakeError {
        guard error.heard?.code == .authenticationFailed, case .token(let key) = self.setup.credential else { return error }
        var error = error
        error.isTokenRefused = self.setup.party.role == .client
        error.detail =
            error.isTokenRefused
            ? "authentication failed: the server does not know this token (id \(key.tokenID)). The worker may have been "
                + "removed, the token may be mistyped, or the server may have lost its state; on a controller, see "
                + "gotunnelctl doctor and enrolment list (token list for a token in its file)"
            : "authentication failed: wrong cluster secret (id \(key.tokenID)); it must be the same on all servers"
        return error
    }

    private func finish(_ context: ChannelHandlerContext, _ result: DialerHandshake.Result) throws {
        self.isOver = true
        self.timer?.cancel()
        let link = LinkHandler(allocator: context.channel.allocator)
        try context.pipeline.syncOperations.addHandler(link, position: .after(self))
        let dialed = DialedLink(
            link: link, unread: self.decoder.takeUnread(), received: self.setup.received, peer: result.peer,
            welcome: result.welcome, remoteAddress: context.addressText, certificate: self.seen.value.verified,
            fingerprint: self.seen.value.fingerprint)
        self.completion.take()?(.success(dialed))
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    private func fail(_ context: ChannelHandlerContext, _ error: HandshakeError) {
        guard !self.isOver else { return }
        self.isOver = true
        self.failure = error
        self.timer?.cancel()
        if let closeFrame = error.closeFrame, self.fingerprint != nil {
            context.writeAndFlush(self.wrapOutboundOut(closeFrame.frame()), promise: nil)
        }
        context.close(promise: nil)
        self.completion.take()?(.failure(error))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let refusal = self.seen.value.refusal {
            self.fail(context, HandshakeError(.authentication, "\(refusal); \(HandshakeError.frontHint)"))
        } else if LinkError.refusesCertificate(error) {
            var refusal = HandshakeError(.authentication, HandshakeError.certificateRejected)
            refusal.isAlert = true
            self.fail(context, refusal)
        } else if self.fingerprint == nil {
            // A server that stops resets the connections in its backlog. A front that ends TLS would answer or send an alert.
            let isCut: Bool = error is IOError || error as? TLSError == .closedDuringHandshake
            let advice: String =
                isCut
                ? "the server may be stopping; if this lasts, check its address and port, and the firewalls on the way"
                : "check the server's address and port; \(HandshakeError.frontHint)"
            var failure = HandshakeError(.tls, "TLS handshake failed: \(LinkError.text(error)); \(advice)")
            failure.isGreetingCut = isCut
            self.fail(context, failure)
        } else {
            self.fail(context, self.disconnected("connection lost during the handshake: \(LinkError.text(error))"))
        }
    }

    /// A server sends its HELLO right after the TLS handshake, so silence suggests that something else completed it.
    private func disconnected(_ reason: String) -> HandshakeError {
        HandshakeError(.disconnected, self.handshake == nil || self.hasFrame ? reason : "\(reason); \(HandshakeError.frontHint)")
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(context, self.disconnected("the server closed the connection during the handshake"))
        context.fireChannelInactive()
    }
}
