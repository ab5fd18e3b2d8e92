import Testing
import TunnelWire

@testable import TunnelClient

@Suite struct PodReplicaTests {
    /// Versions are epoch and change.
    private func apply(
        _ from: (UInt64, UInt64), _ to: (UInt64, UInt64), adding: String, withdrawing: [String] = [], isComplete: Bool = true,
        to replica: inout PodReplica
    ) -> [String]? {
        let update = PodsUpdate(
            from: PodsVersion(epoch: from.0, change: from.1), to: PodsVersion(epoch: to.0, change: to.1), isComplete: isComplete,
            routes: [PodRoute(destination: adding, node: "w1", isTunnelled: true)], withdrawn: withdrawing)
        _ = replica.apply(update)
        return replica.routes?.keys.sorted()
    }

    @Test func routesTakeEffectOnlyWhenTheyAreComplete() {
        var replica = PodReplica()
        #expect(self.apply((0, 0), (7, 1), adding: "a", isComplete: false, to: &replica) == nil)
        #expect(self.apply((7, 1), (7, 2), adding: "b", to: &replica) == ["a", "b"])
        #expect(self.apply((7, 2), (7, 4), adding: "c", withdrawing: ["a"], to: &replica) == ["b", "c"])
        #expect(self.apply((7, 4), (9, 1), adding: "d", isComplete: false, to: &replica) == ["b", "c"])
        #expect(self.apply((9, 1), (9, 2), adding: "e", to: &replica) == ["d", "e"])
    }

    @Test func theAnswerToARepeatedQueryIsIgnored() {
        var replica = PodReplica()
        #expect(self.apply((0, 0), (7, 1), adding: "a", to: &replica) == ["a"])
        #expect(self.apply((0, 0), (7, 2), adding: "b", to: &replica) == ["a"])
        #expect(replica.version == PodsVersion(epoch: 7, change: 1))
    }
}
