import Identity
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import TunnelWire

/// What a server presents and accepts. After a reload, handshakes in progress keep the certificate they were presented, but are
/// authenticated against the new credentials.
package struct LinkCredentials: Sendable {
    package var tls: TLSContext
    package var certificate: CertificateFingerprint
    package var authenticator: Authenticator

    package init(tls: TLSContext, certificate: CertificateFingerprint, authenticator: Authenticator) {
        self.tls = tls
        self.certificate = certificate
        self.authenticator = authenticator
    }
}

/// Accepts and authenticates links, and passes each to the provider on the event loop that owns its session.
package final class LinkServer: Sendable {
    let gate: HandshakeGate
    let loops: [any EventLoop]
    /// The handshake timeout.
    let handshakeLimit: TimeAmount
    private let party: NIOLockedValueBox<LocalParty>
    private let providers: [NIOLoopBound<any ClientSessionProvider>]
    private let peers: PeerAcceptor?
    private let keys: (any DialerKeys)?
    private let enrolment: (any EnrolmentResponder)?
    private let observer: any HandshakeObserver
    let metrics: TransportMetrics
    private let credentials: NIOLockedValueBox<LinkCredentials>

    /// - Parameters:
    ///   - providers: one for each event loop, in the order of `loops`.
    ///   - peers: receives the links of peers, if the credentials allow any.
    package init(
        party: LocalParty, credentials: LinkCredentials, gate: HandshakeGate, loops: [any EventLoop],
        providers: [NIOLoopBound<any ClientSessionProvider>], observer: any HandshakeObserver, metrics: TransportMetrics,
        handshakeLimit: TimeAmount = HandshakeDeadline.standard, peers: PeerAcceptor? = nil, keys: (any DialerKeys)? = nil,
        enrolment: (any EnrolmentResponder)? = nil
    ) {
        self.keys = keys
        self.enrolment = enrolment
        self.party = NIOLockedValueBox(party)
        assert(peers.map { $0.providers.count == loops.count } ?? true, "one host of peers for each event loop")
        self.peers = peers
        self.credentials = NIOLockedValueBox(credentials)
        self.gate = gate
        self.loops = loops
        self.providers = providers
        self.observer = observer
        self.metrics = metrics
        self.handshakeLimit = handshakeLimit
    }

    /// Replaces the credentials for links that are not authenticated yet.
    /// - Returns: the previous credentials.
    @discardableResult
    package func replace(_ credentials: LinkCredentials) -> LinkCredentials {
        self.credentials.withLockedValue { current in
            defer { current = credentials }
            return current
        }
    }

    /// Replaces the identity sent on new links, as when the cluster has been bootstrapped.
    package func replace(_ party: LocalParty) { self.party.withLockedValue { $0 = party } }

    /// Sets the IP addresses that peers dial from, for which the gate keeps a reserve.
    package func setPeerAddresses(_ addresses: Set<String>) { self.gate.setPeerAddresses(addresses) }

    /// Sets the maximum number of concurrent handshakes.
    package func setHandshakeLimit(_ limit: Int) { self.gate.setLimit(limit) }

    /// The event loop that serves a link.
    enum Home: Sendable {
        /// Sessions, by the index of the loop.
        case loop(Int)
        /// Control links.
        case control(PeerAcceptor)
    }

    func home(of clientHello: ClientHello) -> Home {
        if clientHello.hint == nil, clientHello.serverName == Placement.controlHostName, let peers = self.peers {
            return .control(peers)
        }
        let key = clientHello.hint?.placement ?? clientHello.serverName.flatMap(Placement.key(hostName:)) ?? 0
        return .loop(Placement.loop(key: key, count: self.loops.count))
    }

    /// The data session with the peer that a link is for; nil to serve it here. A link is forwarded once at most.
    func forwarder(for clientHello: ClientHello, on channel: any Channel) -> SessionDriver? {
        guard let server = clientHello.hint?.server, channel.linkOrigin.carrier != .peer else { return nil }
        return self.peers?.providers.first { $0.eventLoop === channel.eventLoop }?.value.session(forwardingTo: server)
    }

    func eventLoop(of home: Home) -> any EventLoop {
        switch home {
        case .loop(let index): self.loops[index]
        case .control(let peers): peers.control.eventLoop
        }
    }

    /// Call on the event loop of `home`.
    private func place(_ home: Home) -> AcceptorPlace {
        switch home {
        case .loop(let index):
            .loop(
                index: index, count: self.loops.count, clients: self.providers[index].value,
                peers: self.peers?.providers[index].value)
        case .control(let peers): .control(peers.control.value, peers.pace)
        }
    }

    /// Adds the TLS and handshake handlers. Call on the event loop of `home`.
    func addHandlers(to channel: any Channel, deadline: HandshakeDeadline, home: Home) throws {
        let credentials = self.credentials.withLockedValue { $0 }
        let seen = SeenCertificate()
        let setup = AcceptorSetup(
            party: self.party.withLockedValue { $0 },
            authenticator: { [credentials = self.credentials] in credentials.withLockedValue { $0.authenticator } },
            certificate: credentials.certificate, place: self.place(home), observer: self.observer, metrics: self.metrics,
            keys: self.keys, enrolment: self.enrolment)
        let operations = channel.pipeline.syncOperations
        try credentials.tls.addAcceptor(to: operations, seen: seen)
        try operations.addHandler(AcceptorHandler(setup: setup, seen: seen, deadline: deadline))
    }

    /// Continues a connection that was accepted on another loop.
    func adopt(
        _ socket: NIOBSDSocket.Handle, clientHello: ByteBuffer, rest: HandshakeDeadline.Rest, home: Home, origin: LinkOrigin
    ) {
        let loop = self.eventLoop(of: home)
        loop.execute {
            let deadline = NIOLoopBound(HandshakeDeadline(rest), eventLoop: loop)
            self.open(socket, origin: origin, on: loop) { channel in
                deadline.value.start(on: channel)
                try self.addHandlers(to: channel, deadline: deadline.value, home: home)
            }
            .whenComplete { result in
                switch result {
                case .failure(let error):
                    deadline.value.finish()
                    let address = origin.source?.shortText ?? "unknown"
                    self.failed(HandshakeError(.disconnected, ConnectFailure(error).reason), address: address)
                case .success(let channel):
                    channel.replay(clientHello)
                    channel.setOptionIfPossible(.autoRead, value: true)
                }
            }
        }
    }

    /// Makes a channel, which does not read yet, of a socket whose front has nothing more to say.
    func open(
        _ socket: NIOBSDSocket.Handle, origin: LinkOrigin, on loop: any EventLoop,
        setUp: @escaping @Sendable (any Channel) throws -> Void
    ) -> EventLoopFuture<any Channel> {
        let bootstrap = ClientBootstrap(group: loop)
        return (origin.carrier == .peer ? bootstrap.linkBufferOptions() : bootstrap.linkOptions())
            .channelOption(.autoRead, value: false)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    // A dialer waits after its ClientHello, so a WebSocket is between two frames and has no state to move.
                    if origin.carrier == .webSocket { try WebSocketStream.add(to: channel.pipeline.syncOperations, as: .server) }
                    try channel.pipeline.syncOperations.addHandler(OriginHandler(origin))
                    try setUp(channel)
                }
            }
            .withConnectedSocket(socket)
    }

    func failed(_ error: HandshakeError, address: String) {
        self.metrics.rejected(error.failure)
        self.observer.handshakeFailed(error, address: address)
    }
}
