import Addresses
import AdminModel
import Settings
import Support
import Testing

@testable import Doctor

@Suite struct ServerDiagnosisTests {
    private static func identity(
        _ name: String = "c1", cluster: String = "aa", installation: String? = nil
    ) -> ProbeOutcome.Identity {
        .init(name: name, software: "gotunnel-server/0.2.0", cluster: cluster, installation: installation ?? name)
    }

    private static func answer(_ identity: ProbeOutcome.Identity = identity(), clock: ClosedRange<Double> = 0...0) -> ProbeOutcome
    {
        .answered(.init(identity: identity, certificate: "00", clockOffset: clock))
    }

    /// One server for each outcome, at 10.0.0.1 and so on.
    private func findings(
        _ outcomes: ProbeOutcome..., kind: ServerTarget.Kind = .required, own: (String, String?)? = nil
    ) throws -> [Finding] {
        let servers = try outcomes.enumerated().map { index, outcome in
            let address = try address("10.0.0.\(index + 1):17000")
            return ServerFacts(
                target: .init(address: address, kind: kind), endpoints: [.init(address: address, outcome: outcome)])
        }
        return ServerDiagnosis(servers: servers, own: own).findings
    }

    @Test func aHealthyServerPassesEveryCheck() throws {
        let findings = try self.findings(Self.answer())
        #expect(findings.map(\.check) == [.dns, .port, .mtu, .identity, .clock])
        #expect(findings.allSatisfy { $0.status == .ok })
    }

    @Test func eachFailureHasOneCause() throws {
        #expect(try self.findings(.connectionRefused).blames(.port, .fault, "10.0.0.1:17000", "start gotunnel-server"))
        #expect(try self.findings(.unreachable("timed out")).blames(.port, .fault, "timed out", "TCP port 17000"))
        #expect(try self.findings(.stalled).blames(.port, .fault, "does not answer"))
        #expect(try self.findings(.rejected("wrong token")).blames(.identity, .fault, "wrong token"))
        #expect(try self.findings(.connectionRefused)[.clock].map(\.status) == [.skipped])
    }

    private func silent(_ text: String, _ evidence: ServerFacts.Evidence?) throws -> ServerFacts {
        let endpoint = ServerFacts.Endpoint(address: try address(text), outcome: .unreachable("timed out"), evidence: evidence)
        return ServerFacts(target: .init(address: endpoint.address, kind: .required), endpoints: [endpoint])
    }

    @Test func aFirewallIsNamedOnlyIfTheAddressAnswersPing() throws {
        let kinds: [ServerFacts.Evidence?] = [
            .noAddress, .noRoute, .translated(to: try address("10.42.0.5:8443")), nil, .answersPing,
        ]
        let found = try kinds.flatMap { ServerDiagnosis(servers: [try self.silent("10.0.0.1:17000", $0)]).findings.problems }
        #expect(found.map(\.check) == [.address, .route, .route, .port, .port])
        #expect(found.map { $0.line.contains("firewall") } == [false, false, false, false, true])
    }

    @Test func anAddressOfThisMachineIsNamedWithItsInterface() throws {
        let server: ServerFacts = try self.silent("10.0.0.1:17000", .ownAddress(interface: "kube-ipvs0"))
        #expect(ServerDiagnosis(servers: [server]).findings.blames(.route, .fault, "own, on the interface kube-ipvs0"))
    }

    @Test func onlyANameMayHaveAStaleRecord() throws {
        let name = ServerFacts(
            target: .init(address: try address("cp.test:1"), kind: .required),
            endpoints: [.init(address: try address("192.0.2.1:1"), outcome: .connectionRefused)])
        #expect(ServerDiagnosis(servers: [name]).findings.blames(.port, .fault, "cp.test still leads", "start gotunnel-server"))
        #expect(try !self.findings(.connectionRefused).blames(.port, .fault, "still leads"))
    }

    @Test func oneMissingRouteIsOneFault() throws {
        let servers = [
            try self.silent("10.0.0.1:17000", .noRoute), try self.silent("10.0.0.2:17000", .noRoute),
            try self.silent("[2001:db8::1]:17000", .noAddress),
        ]
        #expect(ServerDiagnosis(servers: servers).findings.blames(.route, .fault, "10.0.0.1:17000, 10.0.0.2:17000"))
    }

    @Test func aMissingRouteIsNotExcusedByAnAddressThatIsSilentToo() throws {
        let servers = [try self.silent("10.0.0.1:17000", nil), try self.silent("[2001:db8::1]:17000", .noRoute)]
        #expect(ServerDiagnosis(servers: servers).findings.problems.map(\.check) == [.route, .port])
    }

    @Test func aMissingFamilyCountsOnlyForAServerThatHasNoOther() throws {
        let servers = [try self.silent("10.0.0.1:17000", nil), try self.silent("[2001:db8::1]:17000", .noAddress)]
        for (name, checks) in [("c1", [Finding.Check.port]), ("c2", [.address, .port])] {
            let names: [HostPort: Set<String>] = [servers[0].target.address: ["c1"], servers[1].target.address: [name]]
            #expect(ServerDiagnosis(servers: servers, names: names).findings.problems.map(\.check) == checks)
        }
    }

    @Test func addressesThatTheTunnelMayNotNeedOnlyWarn() throws {
        #expect(try self.findings(.connectionRefused, kind: .optional).blames(.port, .warning))
        #expect(try self.findings(.connectionRefused, kind: .advertised, own: ("c1", nil)).blames(.port, .warning, "NAT"))
        let name = ServerFacts(
            target: .init(address: try address("tunnel.test:1"), kind: .required),
            endpoints: [
                .init(address: try address("[2001:db8::1]:1"), outcome: .unreachable("no route to host")),
                .init(address: try address("192.0.2.1:1"), outcome: Self.answer()),
            ])
        #expect(ServerDiagnosis(servers: [name]).findings.blames(.port, .warning, "tunnel.test:1 (2001:db8::1)"))
    }

    @Test func anUnresolvedNameIsNotBlamedOnThePort() throws {
        let facts = ServerFacts(target: .init(address: try address("tunnel.test:1"), kind: .required), lookupFailure: "unknown")
        #expect(ServerDiagnosis(servers: [facts]).findings.blames(.dns, .fault, "unknown", "/etc/hosts"))
    }

    @Test func anOldServerIsNoFault() throws {
        let findings = try self.findings(.unverified(Self.identity(), reason: "it is old"))
        #expect(findings.problems.isEmpty)
        #expect(findings.filter { $0.says(.skipped, "it is old") }.map(\.check) == [.mtu, .identity, .clock])
    }

    @Test func serversAreComparedWithEachOther() throws {
        let (one, foreign) = (Self.answer(), Self.answer(Self.identity("c2", cluster: "bb")))
        #expect(try self.findings(one, one).problems.isEmpty, "two addresses of one server")
        #expect(try self.findings(one, foreign).blames(.identity, .warning, "c2 belongs to cluster bb"))
        #expect(try self.findings(foreign, own: ("c1", "aa")).blames(.identity, .fault, "not aa"))
        let twins = try self.findings(one, Self.answer(Self.identity(installation: "other")))
        #expect(twins.count { $0.says(.fault, "also called c1") } == 2)
    }

    @Test func anAdvertisedAddressMustLeadToThisServerOrItsCluster() throws {
        let other = ProbeOutcome.unverified(Self.identity("c2"), reason: "")
        #expect(try self.findings(other, kind: .advertised, own: ("c1", nil)).blames(.identity, .fault, "c2 answers, not c1"))
        #expect(try self.findings(other, kind: .advertised, own: ("c1", "aa")).problems.isEmpty)
    }

    @Test func aSlowAnswerIsNotTakenForClockSkew() throws {
        #expect(try self.findings(Self.answer(clock: -1...9)).problems.isEmpty)
        #expect(try self.findings(Self.answer(clock: 3...4)).blames(.clock, .warning, "3s ahead"))
        #expect(try self.findings(Self.answer(clock: -121 ... -120)).blames(.clock, .fault, "2m00s behind"))
    }

    private func conclusion(_ outcome: (Int?) -> ProbeOutcome) throws -> [Finding] {
        let address = try address("10.0.0.1:17000")
        let endpoint = PacketSizeSearch.conclusion(about: address, from: PacketSizeSearch.sizes.map(outcome))
        return ServerDiagnosis(servers: [.init(target: .init(address: address, kind: .required), endpoints: [endpoint])]).findings
    }

    @Test func onlySmallerPacketsThatPassProveABlackHole() throws {
        #expect(try self.conclusion { $0 ?? 1_500 <= 1_442 ? Self.answer() : .stalled }.blames(.mtu, .fault, "mtu 1420"))
        #expect(try self.conclusion { _ in .stalled }.blames(.port, .fault, "does not answer"))
        #expect(try self.conclusion { _ in Self.answer() }.problems.isEmpty, "the server has recovered")
        #expect(try self.conclusion { $0 == nil ? .stalled : .connectionRefused }.blames(.port, .fault))
        let both = try self.conclusion { $0 == 576 ? .rejected("wrong token") : .stalled }
        #expect(both.problems.map(\.check) == [.mtu, .identity])
    }

    @Test func randomLossIsNoBlackHole() throws {
        let lossy = try self.conclusion { $0 == 1_450 || $0 == 1_280 ? Self.answer() : .stalled }
        #expect(lossy.blames(.port, .warning, "only some connections", "loses packets"))

        let address = try address("10.0.0.1:17000")
        func search(limit: Int) -> ServerFacts.Endpoint {
            let retries = PacketSizeSearch.sizes.map { $0 ?? 9_000 <= limit ? Self.answer() : .stalled }
            return PacketSizeSearch.conclusion(about: address, from: retries)
        }
        #expect(PacketSizeSearch.confirming(search(limit: 576), by: search(limit: 576)).packetLimit == 576)
        for other in [0, 1_280, 9_000] {
            let endpoint = PacketSizeSearch.confirming(search(limit: 576), by: search(limit: other))
            #expect(endpoint.packetLimit == nil && endpoint.isErratic)
        }
    }

    @Test func aServerProbesItselfOnlyWhileItRunsAndKnowsWhichPeersAreGone() throws {
        var settings = ServerSettings(name: "c1", tokens: [], stateDirectory: "", admin: AdminSettings(socket: ""))
        settings.cluster = ClusterSettings(
            advertise: nil, peers: try ["10.0.0.1:17000", "10.0.0.2:17000", "10.0.0.3:17000"].map(address), secrets: [])
        let local: Set = [try #require(IPAddress("10.0.0.1"))]
        func targets(_ daemon: DaemonFacts, known: [String: [HostPort]]? = nil) -> [String] {
            ServerTargets.of(server: settings, daemon: daemon, local: local, known: known).map { "\($0.address.host) \($0.kind)" }
        }
        #expect(targets(daemon(.stopped)) == ["10.0.0.2 required", "10.0.0.3 required"])
        let moved = ["c2": [try address("10.0.0.9:17000")]]
        #expect(targets(daemon(.stopped), known: moved) == ["10.0.0.9 required", "10.0.0.2 unlisted", "10.0.0.3 unlisted"])

        func running(_ peers: PeerStatus...) -> DaemonFacts {
            server { ($0.cluster, $0.voters, $0.peers) = ("aa", ["c1", "c2"], peers) }
        }
        let (voter, removed) = (
            PeerStatus(name: "c2", addr: "10.0.0.2:17000", state: .dead),
            PeerStatus(name: "c3", addr: "10.0.0.3:17000", state: .dead)
        )
        #expect(targets(running(voter, removed)) == ["127.0.0.1 listener", "10.0.0.2 required", "10.0.0.3 unlisted"])
        #expect(targets(running(), known: moved).dropFirst() == ["10.0.0.9 optional", "10.0.0.2 unlisted", "10.0.0.3 unlisted"])
        #expect(targets(running()).dropFirst() == ["10.0.0.2 optional", "10.0.0.3 optional"], "c2 was never seen")
    }

    @Test func oneAddressOfEachServerIsEnough() throws {
        let outside = try address("203.0.113.5:1")
        let servers = zip([outside, try address("10.0.0.1:1")], [ProbeOutcome.connectionRefused, Self.answer()]).map {
            ServerFacts(target: .init(address: $0, kind: .required), endpoints: [.init(address: $0, outcome: $1)])
        }
        #expect(ServerDiagnosis(servers: servers, names: [outside: ["c1"]]).findings.problems.isEmpty)
        #expect(ServerDiagnosis(servers: servers, names: [outside: ["c1", "c2"]]).findings.problems.count == 1)
    }

    @Test func anUnlistedAddressMattersOnlyIfSomethingIsThereOrNothingElseAnswers() throws {
        func findings(_ unlisted: ProbeOutcome, other: ProbeOutcome) throws -> [Finding] {
            let servers = try zip([(unlisted, ServerTarget.Kind.unlisted), (other, .optional)], ["10.0.0.1:1", "10.0.0.2:1"]).map
            {
                ServerFacts(
                    target: .init(address: try address($1), kind: $0.1),
                    endpoints: [.init(address: try address($1), outcome: $0.0)])
            }
            return ServerDiagnosis(servers: servers).findings
        }
        #expect(try findings(.connectionRefused, other: Self.answer()).problems.isEmpty)
        #expect(try findings(.rejected("wrong token"), other: Self.answer()).blames(.identity, .warning, "wrong token"))
        #expect(try findings(.connectionRefused, other: .connectionRefused).problems.count == 2)
    }
}
