import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

/// A server does nothing until its new generation is on disk, but does not lose the requests that arrive meanwhile.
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
        lone.feed(.administer(id: 8, .bootstrap))
        lone.feed(
            .request(id: 9, PortRequest(client: "w1", installation: WireID(high: 0, low: 3), exposure: "kubelet")))
        lone.feed(.requestDrain(id: 10))
        #expect(lone.answers.keys.sorted() == [8], "a bootstrap is not queued")
        lone.run(200)
        #expect(lone.answers.keys.sorted() == [7, 8, 9, 10])
    }

    /// Two servers with zero-latency messages.
    private struct Two {
        var nodes: [ServerName: ClusterNode] = [:]
        let now = Instant(nanoseconds: 0)
        var rng = SystemRandomNumberGenerator()
        var mail: [(message: ClusterMessage, from: ServerName, to: ServerName)] = []
        var tickets: [ServerName: [UInt64]] = [:]
        /// The services that each server knows of.
        var heard: [ServerName: [String]] = [:]
        /// Registry messages need data sessions.
        var haveDataSessions = true

        init() {
            let addresses = ["a", "b"].map { PeerAddress(host: "10.0.0.\($0)", port: 17_000) }
            for (index, name) in ["a", "b"].enumerated() {
                let peer = Self.identity(name)
                self.nodes[name] = ClusterNode(
                    configuration: ClusterConfiguration(
                        name: name, id: peer.id, instance: peer.instance, addresses: [addresses[index]], peers: addresses,
                        ports: []),
                    stored: nil, now: self.now, rng: &self.rng)
                self.feed(.timer, to: name)
                self.feed(
                    .set(RegistryKey(.service, "of-\(name)"), .service(ServiceRecord(isHealthy: true, mayHedgeDial: false))),
                    to: name)
            }
        }

        static func identity(_ name: ServerName) -> PeerIdentity {
            let number = UInt64(name.utf8.first ?? 0)
            return PeerIdentity(name: name, id: WireID(high: 1, low: number), instance: WireID(high: 2, low: number))
        }

        mutating func feed(_ event: ClusterEvent, to name: ServerName) {
            for action in self.nodes[name]?.on(event, now: self.now, rng: &self.rng) ?? [] {
                switch action {
                case .store(_, let ticket): self.tickets[name, default: []].append(ticket)
                case .send(let message, let peer):
                    if message.channel == .control || self.haveDataSessions { self.mail.append((message, name, peer)) }
                case .entryChanged(_, let key, .some) where key.kind == .service: self.heard[name, default: []].append(key.name)
                default: break
                }
            }
        }

        /// Completes the server's pending writes.
        mutating func store(_ name: ServerName) {
            for ticket in self.tickets.removeValue(forKey: name) ?? [] { self.feed(.stored(ticket: ticket), to: name) }
        }

        mutating func link() {
            self.feed(.linked(Self.identity("b")), to: "a")
            self.feed(.linked(Self.identity("a")), to: "b")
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

    /// Messages that arrive while this server waits for its disk are dropped, so it must ask for them again at once.
    @Test(arguments: [false, true]) func nothingIsUnknownForLongAfterAStart(isDataFirst: Bool) {
        var two = Two()
        two.store("b")
        two.link()
        two.deliver(isDataFirst: isDataFirst)
        #expect(two.heard.isEmpty)
        two.store("a")
        two.deliver(isDataFirst: isDataFirst)
        #expect(two.heard == ["a": ["of-b"], "b": ["of-a"]])
    }

    /// Data sessions come up slightly later than control links, so the registries must repeat their earlier requests.
    @Test func theRegistriesWaitForTheirWay() {
        var two = Two()
        for name in ["a", "b"] { two.store(name) }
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
