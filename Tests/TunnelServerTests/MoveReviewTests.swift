import Addresses
import Kubernetes
import Testing

@testable import ClusterRecords
@testable import TunnelServer

@Suite struct MoveReviewTests {
    private static let (own, new) = (IPAddress(ipv4: 0x0A63_0002), IPAddress(ipv4: 0xC613_0001))

    private func review(
        _ phase: NodeMove.Phase?, hasPassed: Bool = false, client: MoveReview.Client = .withNodeAddress,
        internalIP: IPAddress? = Self.own, overlay: IPAddress = Self.own, isEnrolled: Bool = true
    ) -> MoveReview {
        var move = phase.map { NodeMove($0, node: "w1", ownAddress: Self.own) }
        move?.hasPassed = hasPassed
        var node = internalIP.map { Node(name: "w1", isControlPlane: false, addresses: [.address($0)]) }
        node?.flannelAddress = overlay
        return MoveReview(
            worker: "w1", move: move, node: node, client: client, isEnrolled: isEnrolled, range: CIDR("198.19.0.0/16"))
    }

    @Test(arguments: [NodeMove.Phase.onTrial, .onTrialAsOrdinaryNode, .outside])
    func aTrialEndsOnlyOnceTheNodeHasItsAddress(phase: NodeMove.Phase) {
        #expect(self.review(phase).next?.phase == phase)
        #expect(self.review(phase, hasPassed: true).next?.phase == phase)
        #expect(self.review(phase, internalIP: Self.new).next?.phase == phase)
        #expect(self.review(phase, hasPassed: true, internalIP: Self.new).next?.phase == .moved)
        #expect(self.review(phase, internalIP: Self.new, overlay: Self.new).next?.phase == .moved)
        #expect(self.review(phase, client: .worker).next?.phase == .moved)
        #expect(self.review(phase, internalIP: nil).next?.phase == .moved)
    }

    @Test func aWorkerWhoseKubeletLosesItsAddressStaysAWorker() {
        #expect(self.review(.moved).next?.phase == .moved)
        #expect(self.review(.moved, client: .absent).next?.phase == .moved)
        #expect(self.review(nil).next == nil)
    }

    @Test func aClientWithoutTheNodeNetworkIsOutsideAndNeedsANewTrial() {
        let outside = NodeMove(.outside, node: "w1", ownAddress: Self.own)
        #expect(self.review(.moved, client: .withoutNodeNetwork).next == outside)
        #expect(self.review(.outside, hasPassed: true, client: .withoutNodeNetwork).next == outside)
        #expect(self.review(nil, client: .withoutNodeNetwork).next == NodeMove(.outside, node: "w1", ownAddress: nil))
    }

    @Test func onlyANodeThatHasLeftAndHasItsOldAddressIsReachedDirectlyAgain() {
        #expect(self.review(.outside, client: .absent, isEnrolled: false).isBackToOwnWay)
        #expect(!self.review(.outside, client: .absent).isBackToOwnWay)
        #expect(!self.review(.moved, client: .absent, isEnrolled: false).isBackToOwnWay)
        #expect(
            !self.review(.outside, client: .absent, internalIP: IPAddress(ipv4: 0x0A00_000B), isEnrolled: false).isBackToOwnWay)
    }

    @Test func theRecordOpensAsItIsStored() {
        var move = NodeMove(.onTrialAsOrdinaryNode, node: "w1", ownAddress: Self.own)
        move.hasPassed = true
        let stored: [UInt8] = [2, 1, 10, 99, 0, 2, 2] + Array("w1".utf8)
        #expect(move.bytes == stored && NodeMove(stored) == move)
    }
}
