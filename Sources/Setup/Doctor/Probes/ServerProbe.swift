import Addresses
import Identity
import NIOCore
import NIOPosix
import Settings
import Support
import TLSProviders
import TunnelTransport
import TunnelWire

/// Connects to servers without beginning a session, so a running daemon of the same name is not disturbed.
struct ServerProbe: Sendable {
    /// Nil if there are no credentials for it.
    var link: RequestLink?
    var provider: TLSProviderName
    var timeout: Duration
    /// The front of the target that is being examined.
    var front: LinkFront?
    var serverName: String?
    var proxy: ProxyURL?

    /// More than one packet of a network with jumbo frames.
    private static let padding = 12_000

    func facts(of targets: [ServerTarget], policy: ProxyPolicy = .direct) async -> [ServerFacts] {
        await targets.concurrentMap(width: 8) { target in
            var probe = self
            probe.front = target.address.front
            // The addresses of a name are probed one by one, and an SNI router needs the name.
            probe.serverName = self.link?.serverName ?? "\(target.address.host)"
            let directProbe = probe
            probe.proxy = policy.proxy(for: "\(target.address.host)")
            let facts = await probe.facts(of: target)
            guard probe.proxy != nil, !facts.isServed, !policy.isRequired else { return facts }
            var direct = await directProbe.facts(of: target)
            direct.bypassedProxy = probe.proxy
            return direct.isServed ? direct : facts
        }
    }

    private func facts(of target: ServerTarget) async -> ServerFacts {
        if let proxy {
            return ServerFacts(target: target, proxy: proxy, endpoints: [await self.examine(target.address, as: target.kind)])
        }
        // `ofServers` leaves out a family that this machine lacks, so a name with only that one would seem to have no address.
        return switch await Lookup.addresses(of: target.address, timeout: self.timeout) {
        case .failure(let failure): ServerFacts(target: target, lookupFailure: failure.description)
        case .success(let addresses):
            ServerFacts(
                target: target, endpoints: await addresses.concurrentMap { await self.examineWithEvidence($0, as: target.kind) })
        }
    }

    private var policy: ProxyPolicy { self.proxy.map(ProxyPolicy.required) ?? .direct }

    private func examineWithEvidence(_ address: HostPort, as kind: ServerTarget.Kind) async -> ServerFacts.Endpoint {
        var endpoint: ServerFacts.Endpoint = await self.examine(address, as: kind)
        if case .rejected = endpoint.outcome { return endpoint }
        guard endpoint.outcome.identity == nil else { return endpoint }
        endpoint.evidence = await EvidenceProbe(uplink: self.link?.uplink ?? Uplink(), timeout: self.timeout).evidence(
            for: endpoint, isOwn: kind.isOwn)
        guard endpoint.evidence == .answersPing else { return endpoint }
        // The machine or the path may have come back only since the connection failed.
        let again: ServerFacts.Endpoint = await self.examine(address, as: kind)
        guard case .unreachable = again.outcome else { return again }
        return endpoint
    }

    private func examine(_ address: HostPort, as kind: ServerTarget.Kind) async -> ServerFacts.Endpoint {
        guard let link, !kind.isOwn else { return .init(address: address, outcome: await self.greet(address)) }
        let outcome = await self.probe(address, over: link, packetSize: nil)
        guard outcome.isStalled else { return .init(address: address, outcome: outcome) }
        let first = await self.searchSizes(address, over: link)
        guard first.packetLimit != nil else { return first }
        return PacketSizeSearch.confirming(first, by: await self.searchSizes(address, over: link))
    }

    private func searchSizes(_ address: HostPort, over link: RequestLink) async -> ServerFacts.Endpoint {
        let retries = await PacketSizeSearch.sizes.concurrentMap { await self.probe(address, over: link, packetSize: $0) }
        return PacketSizeSearch.conclusion(about: address, from: retries)
    }

    private func probe(_ address: HostPort, over link: RequestLink, packetSize: Int?) async -> ProbeOutcome {
        var link = link
        link.connectTimeout = self.timeout
        link.front = self.front
        link.proxy = self.policy
        link.serverName = self.serverName
        // The segment size excludes the IP and TCP headers. The server learns it from the SYN, so it limits both directions.
        let headers = if case .address(let ip) = address.host, ip.isIPv6 { 60 } else { 40 }
        link.maxSegment = packetSize.map { $0 - headers }
        let began: ContinuousClock.Instant = .now
        do {
            let (answer, offset) = try await link.probe(host: "\(address.host)", port: address.port, padding: Self.padding)
            let middle = offset / .seconds(1)
            let margin = abs(answer.roundTrip / .seconds(2))
            return .answered(
                .init(
                    identity: .init(answer.server), certificate: answer.certificate?.description ?? "",
                    clockOffset: middle - margin...middle + margin))
        } catch {
            return ProbeOutcome(error.error, after: .now - began)
        }
    }

    /// Reads the server's HELLO and leaves before any proof, which takes no credentials.
    private func greet(_ address: HostPort) async -> ProbeOutcome {
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        let outcome = loop.makePromise(of: ProbeOutcome.self)
        loop.submit {
            var server: Hello?
            var dialer = try self.anonymousDialer(on: loop)
            dialer.front = self.front
            dialer.serverName = self.serverName
            dialer.dial(host: "\(address.host)", port: address.port) { hello in
                server = hello
                return Close(.superseded, "only a probe")
            } completion: { result in
                guard case .failure(let error) = result else { return outcome.succeed(.failed("it accepts any token")) }
                outcome.succeed(server.map { .unverified(.init($0), reason: "the credentials cannot be loaded") } ?? .init(error))
            }
        }.cascadeFailure(to: outcome)
        do { return try await outcome.futureResult.get() } catch { return .failed("\(error)") }
    }

    private func anonymousDialer(on loop: any EventLoop) throws -> LinkDialer {
        var rng = SystemRandomNumberGenerator()
        let party = LocalParty(
            role: .client, name: "doctor", installation: .random(using: &rng), instance: .random(using: &rng),
            software: "gotunnel/\(Version.current)")
        var dialer = LinkDialer(
            eventLoop: loop, tls: try TLSContext.dialer(provider: self.provider), party: party,
            credential: .token(AuthenticationKey(Token.generate(using: &rng), for: .clientToken)), pins: CertificatePins([]),
            connectTimeout: TimeAmount(self.timeout), handshakeLimit: TimeAmount(self.timeout))
        dialer.proxy = self.policy
        dialer.uplink = self.link?.uplink ?? Uplink()
        return dialer
    }
}

extension ProbeOutcome {
    /// A server closes a connection whose handshake has taken 5 s. This is a little less, because the clocks start apart.
    private static let serversPatience: Duration = .milliseconds(4_500)

    /// - Parameter elapsed: since the dial began. A stall is the same whichever end gives up first.
    init(_ error: HandshakeError, after elapsed: Duration = .zero) {
        let isHungUp: Bool = error.isGreetingCut || (error.failure == .disconnected && error.heard == nil)
        self =
            switch error.failure {
            case _ where error.isConnectionRefused: .connectionRefused
            case _ where error.isConnectFailure: .unreachable(error.description)
            case .timeout: .stalled
            case _ where isHungUp && elapsed >= Self.serversPatience: .stalled
            case _ where error.isGreetingCut: .cut
            case .authentication, .forbidden, .version: .rejected(error.description, isTokenRefused: error.isTokenRefused)
            default: .failed(error.description)
            }
    }
}

extension ProbeOutcome.Identity {
    fileprivate init(_ hello: Hello) {
        self.init(name: hello.name, software: hello.software, cluster: hello.cluster, installation: "\(hello.installation)")
    }
}
