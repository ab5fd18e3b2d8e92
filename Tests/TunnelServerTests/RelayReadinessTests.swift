import ClusterAPI
import Testing

@testable import TunnelServer

@Suite struct RelayReadinessTests {
    @Test func everyLivePeerHasToRelay() {
        var readiness = RelayReadiness(expected: ["c1", "c2"], members: ["c1": .alive, "c2": .alive], relays: ["c1"])
        #expect(!readiness.isReady(after: RelayReadiness.silenceLimit))
        #expect(readiness.isReady(after: RelayReadiness.limit))
        readiness.relays.insert("c2")
        #expect(readiness.isReady(after: .zero))
    }

    @Test(arguments: [MemberView.State.dead, .suspect, .restarting]) func noOtherIsWaitedFor(state: MemberView.State) {
        #expect(
            RelayReadiness(expected: ["c1", "c2"], members: ["c1": .alive, "c2": state], relays: ["c1"]).isReady(after: .zero))
    }

    @Test func silenceEndsTheWaitEarly() {
        #expect(!RelayReadiness(expected: ["c1"]).isReady(after: .zero))
        #expect(RelayReadiness(expected: ["c1"]).isReady(after: RelayReadiness.silenceLimit))
        #expect(RelayReadiness(expected: []).isReady(after: .zero))
    }
}
