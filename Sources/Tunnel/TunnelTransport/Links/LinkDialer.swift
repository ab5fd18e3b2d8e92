import Addresses
import Identity
import NIOCore
import TunnelWire

/// Dials links of one client, or of one server to its peers: TCP, TLS, handshake.
package struct LinkDialer {
    private let eventLoop: any EventLoop
    private let tls: TLSContext
    private let party: LocalParty
    private let credential: DialerCredential
    private let pins: CertificatePins
    private let connectTimeout: TimeAmount
    private let handshakeLimit: TimeAmount
    private let localAddress: SocketAddress?
    private var purpose: LinkPurpose
    /// Shared with other dialers on the same event loop; nil dials at once.
    package var limiter: DialLimiter?
    /// `TCP_MAXSEG`, which also lowers the segment size that the other end is told.
    var maxSegment: Int?
    package var proxy = ProxyPolicy.direct
    package var uplink = Uplink()
    /// Nil makes every dial like the first, and never retries with smaller packets.
    package var history: DialHistory?
    /// Adds a protocol between the connection, which may go through a proxy, and the link's TLS.
    package var front: (@Sendable (any LinkConnector) -> any LinkConnector)?
    /// Takes the place of the connection, the proxy and the front.
    package var connector: (any LinkConnector)?
    /// The SNI of a client, in place of the host that is dialled.
    package var serverName: String?
    /// The server of the cluster that the link is for. Any other that accepts the connection forwards it.
    package var wantedServer: ServerName?
    /// For a resume while the session still has a link. Called once its server has answered; it must detach that link and
    /// return the received count, or return nil to keep it.
    package var takeOver: (() -> UInt64?)?

    /// - Parameter localAddress: the source address; nil lets the kernel choose.
    package init(
        eventLoop: any EventLoop, tls: TLSContext, party: LocalParty, credential: DialerCredential, pins: CertificatePins,
        connectTimeout: TimeAmount = .seconds(5), handshakeLimit: TimeAmount = HandshakeDeadline.standard,
        localAddress: SocketAddress? = nil
    ) {
        self.init(
            eventLoop: eventLoop, tls: tls, party: party, credential: credential, pins: pins, connectTimeout: connectTimeout,
            handshakeLimit: handshakeLimit, localAddress: localAddress, purpose: .client)
    }

    init(
        eventLoop: any EventLoop, tls: TLSContext, party: LocalParty, credential: DialerCredential, pins: CertificatePins,
        connectTimeout: TimeAmount, handshakeLimit: TimeAmount, localAddress: SocketAddress?, purpose: LinkPurpose
    ) {
        self.eventLoop = eventLoop
        self.tls = tls
        self.party = party
        self.credential = credential
        self.pins = pins
        self.connectTimeout = connectTimeout
        self.handshakeLimit = handshakeLimit
        self.localAddress = localAddress
        self.purpose = purpose
    }

    /// The CAs that server certificates are verified against; nil if none is required.
    package var trust: CertificateTrust? { self.tls.trust }

    /// Dials `host:port`. Call on the event loop, where `completion` is called once. With `ticket` it resumes that session, whose
    /// received count is `received`.
    /// - Parameters:
    ///   - timeout: shortens the connect timeout.
    ///   - vet: called with the server's HELLO, which is not authenticated yet. Returns nil to continue, or the CLOSE to send.
    package func dial(
        host: String, port: Int, ticket: ResumeTicket? = nil, received: UInt64 = 0, timeout: TimeAmount? = nil,
        vet: @escaping (Hello) -> Close? = { _ in nil }, completion: @escaping (Result<DialedLink, HandshakeError>) -> Void
    ) {
        guard let limiter = self.limiter else {
            self.connect(host, port, ticket, received, timeout, vet: vet, completion: completion)
            return
        }
        limiter.acquire {
            self.connect(host, port, ticket, received, timeout, vet: vet) { result in
                completion(result)
                limiter.release()
            }
        }
    }

    /// Dials the lane of the session that `ticket` is for.
    package func dialLane(
        host: String, port: Int, ticket: ResumeTicket, completion: @escaping (Result<DialedLink, HandshakeError>) -> Void
    ) {
        var dialer: LinkDialer = self
        dialer.purpose = .lane
        dialer.dial(host: host, port: port, ticket: ticket, completion: completion)
    }

    private func connect(
        _ host: String, _ port: Int, _ ticket: ResumeTicket?, _ received: UInt64, _ timeout: TimeAmount?,
        vet: @escaping (Hello) -> Close?, completion: @escaping (Result<DialedLink, HandshakeError>) -> Void
    ) {
        let setup = DialerHandler.Setup(
            party: self.party, credential: self.credential, pins: self.pins, ticket: ticket, received: received,
            limit: self.handshakeLimit, purpose: self.purpose, vet: NIOLoopBound(vet, eventLoop: self.eventLoop),
            takeOver: self.takeOver.map { NIOLoopBound($0, eventLoop: self.eventLoop) })
        let names = DialerNames(self.purpose, of: self.party, host: self.serverName ?? host, server: self.wantedServer)
        let request = ConnectorRequest(
            host: host, port: port, eventLoop: self.eventLoop,
            connectTimeout: timeout.map { min($0, self.connectTimeout) } ?? self.connectTimeout,
            // A proxy or front makes a connection of its own before it answers.
            handshakeTimeout: max(self.handshakeLimit, self.connectTimeout), localAddress: self.localAddress,
            uplink: self.uplink, maxSegment: self.maxSegment)
        let driver = DialDriver(request: request, proxy: self.proxy, proxyTLS: self.tls.proxyTLS, history: self.history) {
            self.attempt($0, over: $1, setup, names: names, completion: $2)
        }
        driver.run(isResume: ticket != nil, completion: completion)
    }

    /// One connection and its handshake.
    private func attempt(
        _ request: ConnectorRequest, over connector: any LinkConnector, _ setup: DialerHandler.Setup, names: DialerNames,
        completion: @escaping (Result<DialedLink, HandshakeError>) -> Void
    ) {
        (self.connector ?? self.front?(connector) ?? connector).connect(request).assumeIsolated().whenComplete { result in
            do {
                let pipeline = try result.get().pipeline.syncOperations
                let seen = SeenCertificate()
                let handler = DialerHandler(setup: setup, seen: seen)
                try self.tls.addDialer(to: pipeline, names: names, seen: seen)
                try pipeline.addHandler(handler)
                handler.whenDone(completion)
            } catch {
                try? result.get().close(promise: nil)
                completion(.failure(HandshakeError(connecting: error)))
            }
        }
    }
}

extension SessionDriver {
    /// Attaches a dialled link.
    ///
    /// The session must have had no link since the dial began, or the bytes received on that link would be replayed.
    package func attach(_ dialed: DialedLink) throws(WireError) {
        guard dialed.received == self.received else {
            throw WireError(.impossibleCount, "\(dialed.received) bytes were announced as received, not \(self.received)")
        }
        try self.attach(dialed.link, peerReceived: dialed.welcome.received, unread: dialed.unread)
    }
}

extension DialedLink {
    /// Closes an unwanted link. For a new session only; otherwise use ``SessionDriver/decline(_:_:)``.
    package func discard(_ close: Close) { self.link.close(close) }
}
