import Identity
import NIOCore
import NIOTLS
import TunnelWire

/// Provides sessions for authenticated clients. One per event loop, bound to it.
package protocol ClientSessionProvider: AnyObject {
    /// Finds the session that the peer wants to resume, or creates one.
    func session(for peer: AuthenticatedPeer) -> SessionDecision
    /// The peer has proved its credential, but runs a release that is too old, and gets no session.
    func refusedAsOutdated(_ peer: AuthenticatedPeer)
}

extension ClientSessionProvider {
    package func refusedAsOutdated(_ peer: AuthenticatedPeer) {}
}

/// Notified of every failed handshake. Called from event loops.
package protocol HandshakeObserver: Sendable {
    func handshakeFailed(_ error: HandshakeError, address: String)
}

/// What the handshake of an accepted connection needs. The certificate is the one in use when it was accepted.
struct AcceptorSetup {
    var party: LocalParty
    /// Returns the current credentials, which a reload may replace during the handshake.
    var authenticator: () -> Authenticator
    var certificate: CertificateFingerprint
    var place: AcceptorPlace
    var observer: any HandshakeObserver
    var metrics: TransportMetrics
    var keys: (any DialerKeys)?
    var enrolment: (any EnrolmentResponder)?
}

/// What the event loop selected by the ClientHello serves.
enum AcceptorPlace {
    /// Sessions of clients and peers. The loop's index and the loop count are for checking a client's placement.
    case loop(index: Int, count: Int, clients: any ClientSessionProvider, peers: (any PeerSessionProvider)?)
    /// Control links of peers.
    case control(any ControlLinkReceiver, PeerPace)
}

/// Drives the acceptor's handshake on one connection, then replaces itself with a `LinkHandler`.
final class AcceptorHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let setup: AcceptorSetup
    private let seen: SeenCertificate
    private let deadline: HandshakeDeadline
    private var decoder = FrameDecoder(isHandshake: true)
    private var handshake: AcceptorHandshake?
    private var isOver = false
    private let since = NIODeadline.now()

    init(setup: AcceptorSetup, seen: SeenCertificate, deadline: HandshakeDeadline) {
        self.setup = setup
        self.seen = seen
        self.deadline = deadline
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSUserEvent, case .handshakeCompleted(let agreed) = event {
            guard agreed == TLSContext.applicationProtocol else {
                let hint = "a front must pass on TCP, or WebSocket as plain HTTP, and not open TLS itself"
                let reason = "the dialer did not negotiate ALPN \(TLSContext.applicationProtocol); \(hint)"
                self.fail(context, HandshakeError(.tls, reason))
                return
            }
            self.begin(context)
        } else if event is HandshakeDeadline.Expired {
            self.fail(context, HandshakeError(.timeout, "not authenticated within \(self.deadline.limitText)"))
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    private func begin(_ context: ChannelHandlerContext) {
        var rng = SystemRandomNumberGenerator()
        let handshake = AcceptorHandshake(
            party: self.setup.party, authenticator: self.setup.authenticator(), certificate: self.setup.certificate,
            dialerCertificate: self.seen.value.identity, address: context.addressText, nonce: rng.nonce(),
            keys: self.setup.keys, isForwarded: context.channel.linkOrigin.carrier == .peer)
        self.handshake = handshake
        context.writeAndFlush(self.wrapOutboundOut(handshake.start()), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isOver else { return }
        self.decoder.feed(self.unwrapInboundIn(data))
        do {
            while !self.isOver, let frame = try self.decoder.next() {
                self.handshake?.authenticator = self.setup.authenticator()
                guard let step = try self.handshake?.receive(frame) else { return }
                if case .authenticated(var peer) = step {
                    peer.since = self.since
                    if peer.token == nil { peer.certificate = try self.currentCertificate() }
                    try self.welcome(context, peer)
                }
            }
        } catch let error as HandshakeError {
            self.fail(context, error)
        } catch let error as WireError {
            self.fail(context, .malformed(error))
        } catch {
            self.fail(context, HandshakeError(.malformed, String(describing: error)))
        }
    }

    /// A reload verifies all sessions again, but misses handshakes in progress. Reject those, so that the dialer retries.
    private func currentCertificate() throws(HandshakeError) -> VerifiedCertificate? {
        let verified = self.seen.value.verified
        guard let trust = self.setup.authenticator().trust, trust != verified?.trust else { return verified }
        let reason = "the accepted certificates changed during the handshake"
        throw HandshakeError(.busy, reason, closeFrame: Close(.busy, reason))
    }

    private func welcome(_ context: ChannelHandlerContext, _ peer: AuthenticatedPeer) throws {
        // Only after the proof: the server must know who is refused, and a stranger must not be able to report a worker.
        if let refusal = HandshakeError.outdated(peer.hello) {
            let isClientSession: Bool = peer.hello.role == .client && !peer.hello.isRequestLink
            if isClientSession, case .loop(_, _, let clients, _) = self.setup.place { clients.refusedAsOutdated(peer) }
            throw refusal
        }
        switch self.setup.place {
        case _ where peer.hello.isRequestLink: try self.serveRequest(of: peer, context)
        case .control(let receiver, let pace) where peer.hello.isControlLink:
            try self.hand(over: peer, to: receiver, pace, context)
        case .loop(_, _, _, let peers?) where peer.hello.role == .server && !peer.hello.isControlLink:
            try self.carry(peers.session(for: peer), of: peer, context)
        case .loop(let index, let count, let clients, _) where peer.hello.role == .client:
            guard Placement.loop(key: Placement.key(client: peer.hello.name), count: count) == index else {
                throw Self.misplaced("the TLS server name (SNI) does not match the client name")
            }
            try self.carry(clients.session(for: peer), of: peer, context)
        default:
            throw Self.misplaced("the TLS server name (SNI) does not match this kind of link")
        }
    }

    private static func misplaced(_ reason: String) -> HandshakeError {
        HandshakeError(.malformed, reason, closeFrame: Close(.misplaced, reason))
    }

    private func carry(_ decision: SessionDecision, of peer: AuthenticatedPeer, _ context: ChannelHandlerContext) throws {
        switch decision {
        case .refuse(let close):
            var error = HandshakeError.from(close)
            error.heard = nil
            error.closeFrame = close
            throw error
        case .resume(let driver, let id, let secret):
            let welcome = Welcome(session: id, secret: [], resumed: true, received: driver.received)
            try self.hand(over: driver, context, welcome, secret, peer.hello)
        case .begin(let driver, let id, let secret):
            let welcome = Welcome(session: id, secret: secret.reveal(), resumed: false, received: 0)
            try self.hand(over: driver, context, welcome, secret, peer.hello)
        }
    }

    private func hand(
        over driver: SessionDriver, _ context: ChannelHandlerContext, _ welcome: Welcome, _ secret: SessionSecret,
        _ hello: Hello
    ) throws {
        guard let link = try self.becomeLink(context, welcome, secret) else { return }
        do {
            try driver.attach(link, peerReceived: hello.resume?.received ?? 0, unread: self.decoder.takeUnread())
        } catch {
            // The dialer is authenticated, but the received count it claims is impossible.
            driver.end(.violation(error))
            self.reject(context, .malformed(error))
            return
        }
        self.setup.metrics.handshakes.increment()
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    private func hand(
        over peer: AuthenticatedPeer, to receiver: any ControlLinkReceiver, _ pace: PeerPace, _ context: ChannelHandlerContext
    ) throws {
        guard let handler = try self.becomeLink(context, .withoutSession, nil) else { return }
        let link = PeerLink(
            handler, peer: peer.hello, isDialed: false, eventLoop: context.eventLoop, pace: pace,
            unread: self.decoder.takeUnread())
        self.setup.metrics.handshakes.increment()
        receiver.control(link: link, from: peer)
        link.closeUnlessStarted()
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    private func serveRequest(of peer: AuthenticatedPeer, _ context: ChannelHandlerContext) throws {
        guard let link = try self.becomeLink(context, .withoutSession, nil) else { return }
        RequestLink.serve(link, unread: self.decoder.takeUnread(), of: peer, by: self.setup.enrolment, on: context.eventLoop)
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    /// Completes the handshake by sending PROOF and WELCOME.
    private func becomeLink(
        _ context: ChannelHandlerContext, _ welcome: Welcome, _ secret: SessionSecret?
    ) throws -> LinkHandler? {
        guard let frames = self.handshake?.welcome(welcome, secret: secret) else { return nil }
        self.isOver = true
        self.deadline.finish()
        // Flush now: the session may have nothing to write after this.
        context.writeAndFlush(self.wrapOutboundOut(frames), promise: nil)
        let link = LinkHandler(allocator: context.channel.allocator)
        try context.pipeline.syncOperations.addHandler(link, position: .after(self))
        return link
    }

    private func fail(_ context: ChannelHandlerContext, _ error: HandshakeError) {
        guard !self.isOver else { return }
        self.isOver = true
        // Hold the gate slot until the connection closes: a peer that ignores close_notify can keep it open.
        self.deadline.stop()
        self.reject(context, error)
    }

    private func reject(_ context: ChannelHandlerContext, _ error: HandshakeError) {
        let isStranger: Bool = error.failure == .authentication && self.setup.keys?.expectsStrangers == true
        let reported: HandshakeError =
            isStranger ? HandshakeError(.unwanted, "the dialer has no introduction to this worker") : error
        self.setup.metrics.rejected(reported.failure)
        self.setup.observer.handshakeFailed(reported, address: context.addressText)
        if let closeFrame = error.closeFrame {
            context.writeAndFlush(self.wrapOutboundOut(closeFrame.frame()), promise: nil)
        }
        context.close(promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let refusal = self.seen.value.refusal {
            // The CLOSE is sent only by a provider that has completed the TLS handshake; the other has sent an alert.
            let close = Close(.authenticationFailed, HandshakeError.certificateRejected)
            self.fail(context, HandshakeError(.authentication, refusal.description, closeFrame: close))
        } else if self.handshake == nil {
            self.fail(context, HandshakeError(.tls, "TLS handshake failed: \(LinkError.text(error))"))
        } else {
            self.fail(
                context, HandshakeError(.disconnected, "connection lost during the handshake: \(LinkError.text(error))"))
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(context, HandshakeError(.disconnected, "the dialer disconnected during the handshake"))
        self.deadline.finish()
        context.fireChannelInactive()
    }
}

extension AcceptorHandler: RemovableChannelHandler {}

extension Welcome {
    fileprivate static let withoutSession = Welcome(session: WireID(high: 0, low: 0), secret: [], resumed: false, received: 0)
}

extension ChannelHandlerContext {
    /// The address of the link's other end, for logs.
    var addressText: String { self.channel.linkOrigin.source?.shortText ?? "unknown" }
}

extension RandomNumberGenerator {
    /// 32 fresh random bytes.
    mutating func nonce() -> [UInt8] { self.bytes(32) }
}
