import ClusterAPI
import Testing
import TunnelWire

@testable import ClusterCore

/// Which client gets a port when there are too few.
@Suite struct PortShortageTests {
    private var run = AgreementScript()

    private mutating func play(_ script: String) { _ = self.run.run(script) }

    private func answer(_ id: UInt64) -> RequestOutcome? { self.run.world.places["A"]?.answers[id] }

    private func port(_ id: UInt64) -> UInt16? {
        if case .assigned(let mapped)? = self.answer(id) { mapped.port } else { nil }
    }

    /// There are two ports. w1 has one and goes away, w2 has the other and stays.
    private mutating func giveAll() {
        self.play(
            """
            > retention 2400
            > ports 20001
            > cluster ABC
            > elect A
            > register A w1
            > register B w2
            > request A 1 w1
            > request A 2 w2
            > settle
            > forget A w1
            > register A w3
            """)
    }

    @Test mutating func anUnusedPortGoesToAClientWithoutOne() {
        self.giveAll()
        self.play("> pass 500\n> request A 3 w3\n> pass 100")
        #expect(self.answer(3) == .refused("no mapped port is free in the range allowed for w3"), "w1 may be on its way")
        self.play("> pass 1000\n> request A 4 w3\n> pass 100\n> unbind A\n> unbind B\n> pass 100")
        #expect(self.answer(4) == nil, "C listens for w1")
        self.play("> unbind C\n> pass 100")
        #expect(self.port(4) == 20_000)
        #expect(self.run.world.node("A")?.assignments.state.grants[20_001]?.client == "w2")
    }

    /// The leader has not checked for unused ports since w1 returned.
    @Test mutating func whatIsInUseIsNotTakenBack() {
        self.giveAll()
        self.play("> pass 1500\n> register B w1\n> request A 3 w3\n> pass 100")
        #expect(self.answer(3) == .refused("no mapped port is free in the range allowed for w3"))
    }

    /// Its registration may show that a seemingly unused port is in use.
    @Test mutating func whoIsNotRegisteredTakesNothingBack() {
        self.giveAll()
        self.play("> pass 1500\n> request A 3 w4\n> pass 100")
        #expect(self.answer(3) == .refused("no mapped port is free in the range allowed for w4"))
        self.play("> register A w4\n> request A 4 w4\n> pass 100")
        #expect(self.answer(4) == nil && self.run.world.node("A")?.assignments.state.grants[20_000]?.isEnding == true)
    }

    /// A port that C may listen on cannot be reassigned until C is back, so w1 keeps it.
    @Test mutating func nothingIsTakenBackInVain() {
        self.giveAll()
        self.play("> pass 1500\n> silence A-C\n> request A 3 w3\n> pass 100")
        #expect(self.answer(3) == .refused("no mapped port is free in the range allowed for w3"))
        #expect(self.run.world.node("A")?.assignments.state.grants[20_000]?.isEnding == false)
    }

    @Test mutating func oneClientDoesNotGetThemAll() {
        self.play("> ports 20099\n> cluster A\n> elect A")
        for id in 1...65 as ClosedRange<UInt64> {
            let request = PortRequest(client: "w1", installation: WireID(high: 7, low: 7), exposure: "e\(id)")
            self.run.world.apply(.request(id: id, request), to: "A")
        }
        self.play("> settle\n> pass 100\n> request A 66 w2\n> settle")
        let ports = Set((1...64).compactMap { self.port($0) })
        #expect(ports.count == 64)
        #expect(self.answer(65) == .refused("a client may have at most 64 dynamic ports: give the others a fixed remote_port"))
        #expect(self.port(66) != nil)
    }
}
