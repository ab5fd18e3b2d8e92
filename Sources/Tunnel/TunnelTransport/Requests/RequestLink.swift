import Addresses
import Identity
import NIOCore
import NIOPosix
import Support
import TunnelWire

/// Sends one request to a server over a link of its own. It begins no session, so it does not disturb a daemon of the same name.
package struct RequestLink: Sendable {
    package struct Failure: Error, CustomStringConvertible {
        package var error: HandshakeError
        /// The server's HELLO if it arrived, which is authenticated only if `isAuthenticated`.
        package var server: Hello?
        /// The handshake succeeded, and the request failed.
        package var isAuthenticated = false

        package var description: String { self.error.description }
    }

    package struct Answer: Sendable {
        package var server: Hello
        package var certificate: CertificateFingerprint?
        package var body: ByteBuffer
        /// Halfway between sending the request and receiving the response, by this machine's clock.
        var time: Timestamp
        /// The time from the request to the response.
        package var roundTrip: Duration
    }

    /// `TCP_MAXSEG`, for both directions.
    package var maxSegment: Int?
    /// The SNI, in place of the host that is dialled.
    package var serverName: String?
    package var proxy = ProxyPolicy.direct
    package var uplink = Uplink()
    /// See ``LinkDialer/history``.
    package var history: DialHistory?
    /// For each of the TCP connection and the handshake.
    package var connectTimeout = Duration.seconds(5)
    /// How long a proxy or front may take, if that is longer than `connectTimeout`: a client's `dial_timeout`.
    package var frontTimeout = Duration.zero
    /// See ``LinkDialer/front``.
    package var front: LinkFront?
    /// See ``LinkDialer/connector``.
    package var connector: (any LinkConnector)?
    private let party: LocalParty
    private let credential: DialerCredential
    private let tls: TLSContext
    private let pins: CertificatePins

    /// - Parameter role: `server` with a cluster secret or a server's certificate.
    package init(
        name: String, role: WireRole = .client, credential: DialerCredential, tls: TLSContext,
        pins: CertificatePins = CertificatePins([])
    ) {
        var rng = SystemRandomNumberGenerator()
        self.party = LocalParty(
            role: role, name: name, installation: .random(using: &rng), instance: .random(using: &rng),
            software: "gotunnel/\(Version.current)")
        self.credential = credential
        self.tls = tls
        self.pins = pins
    }

    /// - Parameter padding: bytes to send, which the server sends back; at most `LinkRequest.bodyLimit`.
    /// - Returns: the answer, and how far the server's clock is ahead of this machine's, to within half the round trip.
    package func probe(host: String, port: Int, padding: Int = 0) async throws(Failure) -> (answer: Answer, clockOffset: Duration)
    {
        let request = LinkRequest(.probe, body: ByteBuffer(repeating: 0, count: padding))
        var answer = try await self.send(request, host: host, port: port, timeout: self.connectTimeout)
        guard let time = answer.body.readInteger(as: Int64.self), answer.body == request.body else {
            throw Failure(
                error: HandshakeError(.malformed, "invalid response to a probe"), server: answer.server, isAuthenticated: true)
        }
        return (answer, .milliseconds(time) - .milliseconds(answer.time.milliseconds))
    }

    /// - Parameter timeout: for the response.
    package func send(_ request: LinkRequest, host: String, port: Int, timeout: Duration) async throws(Failure) -> Answer {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.any()
        return try await withCheckedContinuation { continuation in
            eventLoop.execute {
                self.dial(host, port, on: eventLoop) { result in
                    switch result {
                    case .failure(let failure): continuation.resume(returning: Result<Answer, Failure>.failure(failure))
                    case .success(let dialed):
                        Self.exchange(request, over: dialed, timeout, on: eventLoop) { continuation.resume(returning: $0) }
                    }
                }
            }
        }.get()
    }

    private func dial(
        _ host: String, _ port: Int, on eventLoop: any EventLoop, completion: @escaping (Result<DialedLink, Failure>) -> Void
    ) {
        let isDirect = self.front == nil && self.proxy.proxy(for: host) == nil
        let connectTimeout = isDirect ? self.connectTimeout : max(self.connectTimeout, self.frontTimeout)
        var dialer = LinkDialer(
            eventLoop: eventLoop, tls: self.tls, party: self.party, credential: self.credential, pins: self.pins,
            connectTimeout: TimeAmount(connectTimeout), handshakeLimit: TimeAmount(self.connectTimeout), localAddress: nil,
            purpose: .request)
        dialer.maxSegment = self.maxSegment
        dialer.proxy = self.proxy
        dialer.history = self.history
        dialer.front = self.front
        dialer.uplink = self.uplink
        dialer.serverName = self.serverName
        dialer.connector = self.connector
        var server: Hello?
        func remember(_ hello: Hello) -> Close? {
            server = hello
            return nil
        }
        dialer.dial(host: host, port: port, vet: remember) { completion($0.mapError { Failure(error: $0, server: server) }) }
    }

    private static func exchange(
        _ request: LinkRequest, over dialed: DialedLink, _ timeout: Duration, on eventLoop: any EventLoop,
        completion: @escaping (Result<Answer, Failure>) -> Void
    ) {
        let sent = Timestamp.now()
        let began = Instant.now
        FrameWaiter<LinkResponse>.wait(on: dialed.link, unread: dialed.unread, timeout: TimeAmount(timeout), eventLoop: eventLoop)
        { result in
            dialed.link.abandon()
            let roundTrip = Instant.now - began
            let time = Timestamp(milliseconds: sent.milliseconds + Int64(roundTrip.wholeMilliseconds) / 2)
            completion(
                result.map {
                    Answer(server: dialed.peer, certificate: dialed.fingerprint, body: $0.body, time: time, roundTrip: roundTrip)
                }
                .mapError { Failure(error: $0, server: dialed.peer, isAuthenticated: true) })
        }
        dialed.link.write(request.frame())
        dialed.link.flush()
    }
}
