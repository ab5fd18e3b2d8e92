import Identity
import Support
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct StreamRouterTests {
    private struct Facts: RoutingFacts {
        var access = AccessDecision.allowed
        var health = StreamRouter.ServiceHealth.healthy
        var peers: [ServerName] = []
        var unhealthyPeers: [ServerName] = []
        var isLearning = false

        func access(to service: String, for client: String) -> AccessDecision { self.access }
        func access(to service: String, relayed open: Open) -> AccessDecision {
            open.client.map { self.access(to: service, for: $0) } ?? .allowed
        }

        func health(of service: String) -> StreamRouter.ServiceHealth { self.health }
        func peers(offering service: String, healthy: Bool) -> [ServerName] { healthy ? self.peers : self.unhealthyPeers }
    }

    private func fromClient(
        _ facts: Facts, _ destination: Destination = .service("s"), isRelayed: Bool = false
    ) -> StreamRouter.Decision {
        StreamRouter.route(
            Open(destination: destination, isRelayed: isRelayed, source: "", client: "w2"), from: .client("w1"), facts)
    }

    private func fromPeer(
        _ facts: Facts, _ destination: Destination = .service("s"), client: String? = nil
    ) -> StreamRouter.Decision {
        StreamRouter.route(Open(destination: destination, isRelayed: true, source: "", client: client), from: .peer, facts)
    }

    private func code(_ decision: StreamRouter.Decision) -> RefusalCode? {
        if case .refuse(let refusal) = decision { refusal.code } else { nil }
    }

    @Test func onlyAPeerMayForwardALink() {
        #expect(self.fromPeer(Facts(), .link) == .acceptLink)
        #expect(self.code(self.fromClient(Facts(), .link, isRelayed: true)) == .forbidden)
    }

    @Test func aHealthyTargetHereComesBeforeAnyPeer() {
        #expect(self.fromClient(Facts(peers: ["b"])) == .dial(service: "s"))
        #expect(self.fromPeer(Facts(peers: ["b"])) == .dial(service: "s"))
    }

    @Test(arguments: [StreamRouter.ServiceHealth.notOffered, .unhealthy(reason: "down")])
    func aStreamIsRelayedOnceAndNeverAgain(health: StreamRouter.ServiceHealth) {
        let facts = Facts(health: health, peers: ["b", "c"], isLearning: true)
        #expect(self.fromClient(facts) == .relayToPeers(["b", "c"]))
        #expect(self.code(self.fromPeer(facts)) == (health == .notOffered ? .unknownDestination : .unhealthy))
    }

    @Test func unhealthyTargetsAreTriedWhenNoneIsHealthyAnywhere() {
        let facts = Facts(health: .unhealthy(reason: "slow"), unhealthyPeers: ["b"])
        #expect(self.fromClient(facts) == .tryUnhealthy(service: "s", thenPeers: ["b"]))
        #expect(self.fromPeer(facts) == .tryUnhealthy(service: "s", thenPeers: []))
        #expect(self.fromClient(Facts(health: .notOffered, unhealthyPeers: ["b"])) == .relayToPeers(["b"]))
    }

    @Test func aProcessThatHasJustTakenOverWaitsForItsPeers() {
        #expect(self.fromClient(Facts(health: .notOffered, isLearning: true)) == .wait)
        #expect(self.code(self.fromClient(Facts(health: .notOffered))) == .unknownDestination)
    }

    @Test func aClientMayOpenOnlyTheServicesThatItIsAllowed() {
        let decisions = [
            self.fromClient(Facts(access: .refused("no"))), self.fromClient(Facts(), isRelayed: true),
            self.fromClient(Facts(), .exposure(client: "w2", name: "ssh")),
            self.fromClient(Facts(), .address(host: "10.0.0.1", port: 22), isRelayed: true),
        ]
        #expect(decisions.map(self.code) == [.forbidden, .forbidden, .forbidden, .forbidden])
    }

    @Test func aPeersStreamGoesToTheClientThatItNamesAndIsNeverDialled() {
        let address = Destination.address(host: "10.0.0.1", port: 22)
        #expect(self.fromPeer(Facts(), .exposure(client: "w2", name: "ssh")) == .relayToClient("w2"))
        #expect(self.fromPeer(Facts(), address, client: "w2") == .relayToClient("w2"))
        #expect(self.code(self.fromPeer(Facts(), address)) == .notHere)
        #expect(self.code(StreamRouter.route(Open(destination: .service("s"), source: ""), from: .peer, Facts())) == .forbidden)
    }

    private let deadline = Instant(nanoseconds: 2_000_000_000)
    private let offline = StreamRouter.Delivery.refuse(
        Refusal(.unreachable, "Node w is offline: its gotunnel-client has no link to any server"))

    @Test func aRelayedStreamWaitsOnlyForAClientThatIsExpectedBack() {
        let notHere = StreamRouter.Delivery.refuse(Refusal(.notHere, "client w is not linked to this server"))
        #expect(StreamRouter.delivery(to: "w", in: .awaited(until: deadline)) == .wait(until: deadline))
        #expect(StreamRouter.delivery(to: "w", in: .responsive) == .deliver(.localSession))
        #expect(StreamRouter.delivery(to: "w", in: .prohibited("no")) == .refuse(Refusal(.forbidden, "no")))
        #expect(StreamRouter.delivery(to: "w", in: .unreachable) == notHere)
        #expect(StreamRouter.delivery(to: "w", in: .absent) == notHere)
    }

    @Test func aPodStreamPrefersTheLocalSessionToAPeerThatAnswers() {
        let holders = [(server: "c2", isResponsive: false), (server: "c3", isResponsive: true)]
        #expect(StreamRouter.delivery(toNode: "w", in: .responsive, holders: holders, deadline: nil) == .deliver(.localSession))
        #expect(StreamRouter.delivery(toNode: "w", in: .unreachable, holders: holders, deadline: nil) == .deliver(.peer("c3")))
    }

    @Test func aPodStreamWaitsOnlyWhileAServerHoldsTheClient() {
        let silent = [(server: "c2", isResponsive: false)]
        #expect(StreamRouter.delivery(toNode: "w", in: .unreachable, holders: [], deadline: deadline) == .wait(until: deadline))
        #expect(StreamRouter.delivery(toNode: "w", in: .absent, holders: silent, deadline: deadline) == .wait(until: deadline))
        #expect(StreamRouter.delivery(toNode: "w", in: .absent, holders: silent, deadline: nil) == offline)
        #expect(StreamRouter.delivery(toNode: "w", in: .absent, holders: [], deadline: deadline) == offline)
    }
}
