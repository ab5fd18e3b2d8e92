import Identity
import NIOCore
import TunnelTransport

/// Tries the candidates of another worker in turn.
struct DirectDialer {
    struct Link {
        let dialed: DialedLink
        /// For `SessionDriver.dialLane`.
        let dialLane: (@escaping (DialedLink?) -> Void) -> Void
    }

    let party: LocalParty
    let tls: TLSContext
    let eventLoop: any EventLoop
    /// The handshakes share the event loop with all of this worker's traffic.
    private let limiter = DialLimiter(8)

    init(party: LocalParty, tls: TLSContext, eventLoop: any EventLoop) {
        self.party = party
        self.tls = tls
        self.eventLoop = eventLoop
    }

    /// `completion` gets the link, or else why each candidate has failed.
    func dial(
        _ candidates: ArraySlice<DialScope.Candidate>, key: [UInt8], uplink: Uplink, failures: [String] = [],
        completion: @escaping (Link?, _ failures: [String]) -> Void
    ) {
        guard let candidate = candidates.first else { return completion(nil, failures) }
        var dialer = LinkDialer(
            eventLoop: self.eventLoop, tls: self.tls, party: self.party, credential: .token(AuthenticationKey(pairKey: key)),
            pins: CertificatePins([]), connectTimeout: .seconds(2))
        dialer.limiter = self.limiter
        if !candidate.isOnLink { dialer.uplink = uplink }
        let (host, port): (String, Int) = ("\(candidate.address.host)", candidate.address.port)
        dialer.dial(host: host, port: port) { [dialer] result in
            switch result {
            case .success(let dialed):
                let ticket: ResumeTicket? = SessionSecret(dialed.welcome.secret).map {
                    ResumeTicket(server: dialed.peer.instance, session: dialed.welcome.session, secret: $0)
                }
                let link = Link(dialed: dialed) { completion in
                    guard let ticket else { return completion(nil) }
                    dialer.dialLane(host: host, port: port, ticket: ticket) { completion(try? $0.get()) }
                }
                completion(link, failures)
            case .failure(let error):
                let failure: String = "\(candidate.address): \(Self.explain(error))"
                self.dial(
                    candidates.dropFirst(), key: key, uplink: uplink, failures: failures + [failure], completion: completion)
            }
        }
    }

    /// The handshake's own messages speak of servers and tokens.
    private static func explain(_ error: HandshakeError) -> String {
        if error.isConnectFailure || error.failure == .timeout { return error.detail }
        return error.failure == .authentication ? "another machine answers, or it has no introduction" : "the handshake failed"
    }
}

extension AuthenticationKey {
    init(pairKey: [UInt8]) { self.init(tokenID: "pair", revealed: pairKey) }
}
