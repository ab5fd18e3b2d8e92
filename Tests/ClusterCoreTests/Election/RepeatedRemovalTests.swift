import ClusterAPI
import Testing
import TunnelWire

@testable import ClusterCore

/// When ports stop waiting for a removed voter to unbind them.
@Suite struct RepeatedRemovalTests {
    private var run = AgreementScript()

    private mutating func play(_ script: String) { _ = self.run.run(script) }

    /// C is cut off, and removed once.
    private mutating func removeC(at name: ServerName) {
        self.play("> cluster ABC\n> elect A\n> silence A-C\n> silence B-C\n> settle\n> remove \(name) 2 C")
        self.play("> settle\n> timeout A\n> settle")
    }

    private var retired: Set<ServerName>? { self.run.world.node("A")?.assignments.state.retired }

    /// C is partitioned, and B retransmits its request because the answer is late. C was removed once, not twice, so it may still
    /// listen on ports.
    @Test mutating func aRetransmittedRemovalDoesNotForgetTheVoter() {
        self.play(
            """
            > cluster ABC
            > elect A
            > silence A-C
            > silence B-C
            > settle
            > remove B 2 C
            > deliver B→A request
            > wait B 500
            > settle
            """)
        #expect(self.run.world.places["B"]?.answers[2] == .done)
        #expect(self.retired == ["C"])
        // A duplicate of the request arrives long after it was answered.
        self.play("> again B→A request\n> settle\n> timeout A\n> settle")
        #expect(self.retired == ["C"])
    }

    @Test mutating func anOperatorWhoSaysItOnceMoreIsHeard() {
        self.removeC(at: "B")
        #expect(self.retired == ["C"])
        self.play("> remove B 3 C\n> settle")
        #expect(self.run.world.places["B"]?.answers[3] == .done)
        #expect(self.retired == [])
    }

    /// C is permanently gone: its ports are free once all other servers have unbound them.
    @Test mutating func whatIsGoneForGoodHoldsNoPort() {
        self.play(
            """
            > retention 2400
            > cluster ABC
            > elect A
            > register A w1
            > request A 1 w1
            > settle
            > silence A-C
            > silence B-C
            > crash C
            > settle
            > remove A 2 C
            > settle
            > timeout A
            > settle
            > forget A w1
            > pass 4000
            > unbind A
            > unbind B
            > pass 500
            """)
        let port = self.run.world.node("A")?.assignments.state.grants[20_000]
        #expect(port?.isEnding == true, "C was removed once, and may be back")
        self.play("> remove A 3 C\n> settle\n> pass 2000\n> unbind A\n> unbind B\n> pass 2000")
        #expect(self.run.world.places["A"]?.answers[3] == .done)
        #expect(self.run.world.node("A")?.assignments.state.grants[20_000] == nil)
    }

    /// C is linked again with another disk but has not sent its member record yet, so the remembered voter id is obsolete.
    @Test mutating func aServerIsNotAddedUnderItsOldID() throws {
        self.removeC(at: "A")
        var node = try #require(self.run.world.node("A"))
        let now = try #require(self.run.world.places["A"]?.clock)
        var rng = SystemRandomNumberGenerator()
        let back = PeerIdentity(name: "C", id: WireID(high: 67, low: 99), instance: WireID(high: 67, low: 100))
        _ = node.on(.linked(back), now: now, rng: &rng)
        var outcome: RequestOutcome?
        for action in node.on(.administer(id: 5, .addVoter("C")), now: now, rng: &rng) {
            if case .answered(5, let answer) = action { outcome = answer }
        }
        #expect(outcome == .refused("no server called C is linked to the leader: start it, then add it"))
    }

    /// B does not know yet that C is a voter again.
    @Test mutating func whoHasAVoteIsNotForgotten() {
        self.play(
            """
            > cluster ABC
            > elect A
            > remove A 1 C
            > settle
            > timeout A
            > settle
            > silence A-B
            > add A 2 C
            > settle
            > remove B 3 C
            """)
        #expect(self.run.world.places["B"]?.answers[3] == nil)
        self.play("> link A-B\n> settle\n> timeout A\n> wait B 500\n> settle\n> timeout A\n> settle")
        let answer = self.run.world.places["B"]?.answers[3]
        #expect(answer == .refused("C is a voter again: repeat the command to remove it"))
        #expect(self.run.world.node("A")?.assignments.state.voters.voter(named: "C") != nil)
        #expect(self.retired == [])
    }
}
