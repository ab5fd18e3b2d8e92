import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

/// The leader's tasks besides assigning ports, and which servers may lead.
@Suite struct DutyTests {
    /// An address that follows the leader would point at a server that refuses all connections.
    @Test func aLeaderThatDrainsLetsAnotherLeadThatDoesNot() throws {
        var group = NodeGroup(["a", "b", "c"])
        group.run(.seconds(5))
        let first = try #require(group.leaders.first)
        let others = ["a", "b", "c"].filter { $0 != first }
        group.drain(others[0])
        group.drain(first)
        group.run(.seconds(1))
        #expect(group.leaders == [others[1]])
    }

    /// Frequent heartbeats without a recipient would take CPU time from traffic.
    @Test func aServerThatIsAloneHardlyWakesAndAnswersAtOnce() {
        var group = NodeGroup(["a"], peers: ["a": []], isAlone: true)
        // There are no ports to assign, and the refusal takes a round of heartbeats.
        let request = PortRequest(client: "worker", installation: WireID(high: 4, low: 4), exposure: "kubelet")
        group.feed(.request(id: 1, request), to: "a")
        group.run(.milliseconds(210))
        #expect(group.answered == [1], "as soon as it leads")
        group.run(.seconds(60))
        #expect(group.leaders == ["a"] && group.wakeUps <= 60 * 5)
        group.feed(.request(id: 2, request), to: "a")
        group.run(.milliseconds(5))
        #expect(group.answered == [1, 2])
    }

    /// The leader changes between granting a turn and the server's report of it: the new leader waits for that before the next
    /// turn.
    @Test func aNewLeaderWaitsForWordOfTheTurnBefore() throws {
        var group = NodeGroup(["a", "b", "c"])
        group.run(.seconds(5))
        let first = try #require(group.leaders.first)
        let others = ["a", "b", "c"].filter { $0 != first }
        group.feed(.requestDrain(id: 1), to: others[0])
        group.feed(.administer(id: 2, .transfer(others[1])), to: first)
        group.feed(.requestDrain(id: 3), to: others[1])
        #expect(group.leaders == [others[1]])
        #expect(group.answered == [1, 2])
        group.drain(others[0])
        group.run(.seconds(20))
        #expect(group.answered == [1, 2])
        group.drain(others[0], false)
        group.run(.seconds(10))
        #expect(group.answered == [1, 2, 3])
    }

    /// Witnesses have no services and no client reaches them, so clients are never sent there.
    @Test func clientsAreNotSentToAWitness() {
        var group = NodeGroup(["a", "b", "c", "d"])
        for name in ["a", "b"] { group.serve(at: name) }
        group.connect(0..<50, at: "a")
        group.connect(50..<100, at: "b")
        group.run(.seconds(35))
        #expect(group.spreads.isEmpty)
        group.connect(100..<350, at: "a")
        group.run(.seconds(35))
        #expect(!group.spreads.isEmpty && group.spreads.allSatisfy { $0.to == "b" })
    }

    /// A wrong address in one server's configuration prevents the bootstrap until it is corrected.
    @Test func aCorrectedListOfPeersBootstrapsTheCluster() {
        let right = ["a", "b", "c"].map(NodeGroup.address)
        let wrong = [right[0], PeerAddress(host: "bb.test", port: 17_000), right[2]]
        var group = NodeGroup(["a", "b", "c"], peers: ["c": wrong])
        group.run(.seconds(20))
        #expect(group.leaders.isEmpty)
        group.feed(.configured(peers: right), to: "c")
        group.run(.seconds(5))
        #expect(group.leaders.count == 1)
    }
}
