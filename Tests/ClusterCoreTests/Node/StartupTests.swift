import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

/// Until its first write has ended, a server gossips and takes requests, but promises nothing.
@Suite struct StartupTests {
    private struct Lone {
        var node: ClusterNode
        var now = Instant(nanoseconds: 0)
        var rng = SystemRandomNumberGenerator()
        var answers: [UInt64: RequestOutcome] = [:]
        var tickets: [UInt64] = []

        init() {
            let address = PeerAddress(host: "10.0.0.1", port: 17_000)
            self.node = ClusterNode(
                configuration: ClusterConfiguration(
                    name: "a", id: WireID(high: 0, low: 1), instance: WireID(high: 0, low: 2), addresses: [address],
                    peers: [address], ports: [20_000...20_010], software: "x"),
                stored: nil, now: self.now, rng: &self.rng)
        }

        mutating func feed(_ event: ClusterEvent) {
            for action in self.node.on(event, now: self.now, rng: &self.rng) {
                switch action {
                case .store(_, let ticket): self.tickets.append(ticket)
                case .answered(let id, let outcome): self.answers[id] = outcome
                default: break
                }
            }
        }

        /// Completes pending writes and advances the clock, `steps` times.
        mutating func run(_ steps: Int) {
            for _ in 0..<steps {
                while let ticket = self.tickets.first {
                    self.tickets.removeFirst()
                    self.feed(.stored(ticket: ticket))
                }
                if let due = self.node.deadline { self.now = max(self.now, due) }
                self.feed(.timer)
            }
        }
    }

    /// An operator's command that arrives during the server's first write must still be answered.
    @Test func whatIsAskedBeforeIsAnsweredAfterwards() {
        var lone = Lone()
        lone.feed(.timer)
        lone.feed(.administer(id: 7, .removeVoter("a")))
        lone.feed(
            .request(id: 9, PortRequest(client: "w1", installation: WireID(high: 0, low: 3), exposure: "kubelet")))
        lone.feed(.requestDrain(id: 10))
        #expect(lone.answers.isEmpty)
        lone.run(200)
        #expect(lone.answers.keys.sorted() == [7, 9, 10])
    }

    /// Two servers with zero-latency messages.
    private struct Two {
        var nodes: [ServerName: ClusterNode] = [:]
        let now = Instant(nanoseconds: 0)
        var rng = SystemRandomNumberGenerator()
        var mail: [(message: ClusterMessage, from: ServerName, to: ServerName)] = []
        var tickets: [ServerName: [UInt64]] = [:]
        /// The services that each server knows of.
        var heard: [ServerName: Set<String>] = [:]
        /// Registry messages need data sessions.
        var haveDataSessions = true

        init() {
            for name in ["a", "b"] { self.start(name, instance: 2, service: "of-\(name)") }
        }

        mutating func start(_ name: ServerName, instance: UInt64, stored: StoredState? = nil, service: String) {
            let address: (ServerName) -> PeerAddress = { PeerAddress(host: "10.0.0.\($0)", port: 17_000) }
            let voter: Voter = Self.voter(name)
            self.tickets[name] = []
            self.nodes[name] = ClusterNode(
                configuration: ClusterConfiguration(
                    name: name, id: voter.id, instance: WireID(high: instance, low: voter.id.low), addresses: [address(name)],
                    peers: ["a", "b"].map(address), ports: []),
                stored: stored, now: self.now, rng: &self.rng)
            self.feed(
                .set(RegistryKey(.service, service), .service(ServiceRecord(isHealthy: true, mayHedgeDial: false))), to: name)
        }

        static func voter(_ name: ServerName) -> Voter {
            Voter(name: name, id: WireID(high: 1, low: UInt64(name.utf8.first ?? 0)))
        }

        var hasGrantedVote: Bool {
            self.mail.contains { if case .election(.voteReply(let reply)) = $0.message { reply.isGranted } else { false } }
        }

        mutating func feed(_ event: ClusterEvent, to name: ServerName) {
            for action in self.nodes[name]?.on(event, now: self.now, rng: &self.rng) ?? [] {
                switch action {
                case .store(_, let ticket): self.tickets[name, default: []].append(ticket)
                case .send(let message, let peer):
                    if message.channel == .control || self.haveDataSessions { self.mail.append((message, name, peer)) }
                case .entryChanged(_, let key, .some): self.heard[name, default: []].insert(key.name)
                case .entryChanged(_, let key, nil): self.heard[name]?.remove(key.name)
                default: break
                }
            }
        }

        /// Completes the server's pending writes.
        mutating func store(_ name: ServerName) {
            for ticket in self.tickets.removeValue(forKey: name) ?? [] { self.feed(.stored(ticket: ticket), to: name) }
        }

        mutating func link() {
            for (name, other) in [("a", "b"), ("b", "a")] {
                guard let peer = self.nodes[other]?.configuration else { continue }
                self.feed(.linked(PeerIdentity(name: other, id: peer.id, instance: peer.instance)), to: name)
            }
        }

        /// - Parameter isDataFirst: control links and data sessions are separate connections, and either may be faster.
        mutating func deliver(isDataFirst: Bool = false) {
            while !self.mail.isEmpty {
                let next = isDataFirst ? self.mail.firstIndex { $0.message.channel == .data } : nil
                let letter = self.mail.remove(at: next ?? 0)
                self.feed(.received(letter.message, from: letter.from), to: letter.to)
            }
        }
    }

    @Test(arguments: [false, true]) func theRegistriesNeedNoDisk(isDataFirst: Bool) {
        var two = Two()
        two.link()
        two.deliver(isDataFirst: isDataFirst)
        #expect(two.heard == ["a": ["of-b"], "b": ["of-a"]])
    }

    /// Both processes publish version 1 of generation 1. The instance decides which member record the peer prefers.
    @Test(arguments: [1, 3] as [UInt64], [false, true])
    func aGenerationThatNeverReachedTheDiskIsRaised(instance: UInt64, isDataFirst: Bool) {
        var two = Two()
        two.link()
        two.deliver()
        two.feed(.unlinked("a", .broken), to: "b")
        two.start("a", instance: instance, service: "new")
        two.link()
        two.deliver(isDataFirst: isDataFirst)
        #expect(two.nodes["a"]?.stored.generation == 2)
        #expect(two.heard["b"] == ["new"])
    }

    /// The file that the server has read may still be in the page cache only.
    @Test func aVoteThatWasReadIsRepeatedOnlyOnceItIsWritten() {
        var two = Two()
        two.start("a", instance: 3, stored: StoredState(generation: 1, term: 1, votedFor: Two.voter("b")), service: "new")
        two.link()
        let request = VoteRequest(
            term: 1, candidate: Two.voter("b"), cluster: nil, epoch: 0, isPrevote: false, isTransfer: true, bootstrapPeers: 0)
        two.feed(.received(.election(.voteRequest(request)), from: "b"), to: "a")
        #expect(!two.hasGrantedVote)
        two.store("a")
        #expect(two.hasGrantedVote)
    }

    /// Data sessions come up slightly later than control links, so the registries must repeat their earlier requests.
    @Test func theRegistriesWaitForTheirWay() {
        var two = Two()
        two.haveDataSessions = false
        two.link()
        two.deliver()
        #expect(two.heard.isEmpty)
        two.haveDataSessions = true
        two.feed(.dataLinked("b"), to: "a")
        two.feed(.dataLinked("a"), to: "b")
        two.deliver()
        #expect(two.heard == ["a": ["of-b"], "b": ["of-a"]])
    }
}
