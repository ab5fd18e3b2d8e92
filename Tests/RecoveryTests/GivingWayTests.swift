import ClusterAPI
import ClusterCore
import Testing
import TunnelWire

/// A leader that is only behind gives way, and one that has changed something does not.
@Suite struct GivingWayTests {
    private static let seeds: [UInt64] = [1, 2, 3]
    private static let engines: [EngineKind] = [.embedded, .etcd]

    /// All are stopped, and the reverted ones lack the revocation of w1.
    private func cluster(
        voters: Int = 3, learners: Int = 0, reverting reverted: [Int] = [1, 2], engine: EngineKind = .embedded, seed: UInt64
    ) throws -> RevertedCluster {
        var cluster = try RevertedCluster(voters: voters, learners: learners, engine: engine, seed: seed)
        let snapshot = cluster.snapshot
        try cluster.revoke("w1", at: 1)
        cluster.revert(reverted, to: snapshot)
        return cluster
    }

    private static func isOffer(_ message: ClusterMessage) -> Bool {
        if case .engine(.copy) = message { true } else { false }
    }

    @Test(arguments: Self.engines, [0, 2, 10, 300])
    func theThirdStartsAfterTwoRevertedOnes(engine: EngineKind, seconds: Int) throws {
        for seed in Self.seeds {
            var cluster = try self.cluster(engine: engine, seed: seed)
            cluster.start([1, 2], thenWait: seconds)
            cluster.start([3])
            if seconds >= 10 { #expect(cluster.net.catchUps == 1) }
            try cluster.expectWhole(with: ["w2", "w3"])
        }
    }

    @Test(arguments: Self.engines, Self.seeds)
    func theThirdStartsFirst(engine: EngineKind, seed: UInt64) throws {
        var cluster = try self.cluster(engine: engine, seed: seed)
        cluster.start([3])
        cluster.start([1, 2])
        try cluster.expectWhole(with: ["w2", "w3"])
    }

    @Test(arguments: Self.engines, [[4, 5], [5, 4]])
    func threeOfFiveGoBackAndTheOthersDiffer(engine: EngineKind, order: [Int]) throws {
        for (seed, pause) in zip(Self.seeds, [0, 1, 20]) {
            var cluster = try RevertedCluster(voters: 5, engine: engine, seed: seed)
            let snapshot = cluster.snapshot
            try cluster.revoke("w1", at: 1)
            cluster.net.stop(4)
            try cluster.revoke("w2", at: 1)
            cluster.revert([1, 2, 3], to: snapshot)
            cluster.start([1, 2, 3])
            cluster.start([order[0]], thenWait: pause)
            cluster.start([order[1]])
            try cluster.expectWhole(with: ["w3"])
        }
    }

    @Test(arguments: Self.seeds)
    func onlyALearnerHasTheRevocation(seed: UInt64) throws {
        var cluster = try self.cluster(learners: 1, reverting: [1, 2, 3], seed: seed)
        cluster.start([1, 2, 3])
        cluster.start([4])
        try cluster.expectWhole(with: ["w2", "w3"])
        #expect(cluster.net.hosts[4]?.node?.leadership.role == .learner)
    }

    @Test(arguments: Self.seeds)
    func aLostOfferIsRepeated(seed: UInt64) throws {
        var cluster = try self.cluster(learners: 1, reverting: [1, 2, 3], seed: seed)
        cluster.start([1, 2, 3])
        let term = cluster.term
        cluster.net.loses = { message, _, _ in Self.isOffer(message) }
        cluster.start([4])
        #expect(cluster.reportingSplit.contains(4) && cluster.term == term)
        cluster.net.loses = { _, _, _ in false }
        cluster.net.run(seconds: 20)
        try cluster.expectWhole(with: ["w2", "w3"])
    }

    @Test(arguments: [3, 5], Self.seeds)
    func aVoterWhoseOffersAreLostLeavesTheLeaderAlone(voters: Int, seed: UInt64) throws {
        let reverted = Array(1...voters / 2 + 1)
        var cluster = try self.cluster(voters: voters, reverting: reverted, seed: seed)
        cluster.net.loses = { message, _, _ in Self.isOffer(message) }
        cluster.start(reverted)
        let term = cluster.term
        cluster.start(cluster.machines, thenWait: 60)
        #expect(cluster.term == term && cluster.workers(at: voters) == ["w2", "w3"])
        cluster.net.loses = { _, _, _ in false }
        cluster.net.run(seconds: 60)
        try cluster.expectWhole(with: ["w2", "w3"])
    }

    @Test(arguments: Self.seeds)
    func theSnapshotHasFewerVoters(seed: UInt64) throws {
        var cluster = try RevertedCluster(voters: 1, learners: 2, seed: seed)
        let snapshot = cluster.snapshot
        for name in ["c2", "c3"] { try cluster.administer(.addVoter(name), at: 1) }
        try cluster.revoke("w1", at: 1)
        cluster.revert([1], to: snapshot)
        cluster.start([1])
        cluster.start([2])
        try cluster.expectWhole(with: ["w2", "w3"])
        #expect(cluster.net.hosts[1]?.disk?.voters.voters.count == 3)
    }

    @Test(arguments: Self.seeds)
    func theRevocationHoldsWhereTheLaterVotersLackAMajority(seed: UInt64) throws {
        var cluster = try RevertedCluster(voters: 1, learners: 4, seed: seed)
        let snapshot = cluster.snapshot
        for name in ["c2", "c3", "c4", "c5"] { try cluster.administer(.addVoter(name), at: 1) }
        try cluster.revoke("w1", at: 1)
        cluster.revert([1], to: snapshot)
        cluster.start([1])
        cluster.start([2])
        #expect(cluster.leaders == [] && cluster.workers(at: 1) == ["w2", "w3"])
        cluster.start([3])
        try cluster.expectWhole(with: ["w2", "w3"])
    }

    @Test(arguments: Self.engines, Self.seeds)
    func aLeaderThatHasChangedSomethingStaysApart(engine: EngineKind, seed: UInt64) throws {
        var cluster = try self.cluster(engine: engine, seed: seed)
        cluster.start([1, 2])
        try cluster.revoke("w2", at: 1)
        let term = cluster.term
        cluster.start([3], thenWait: 60)
        #expect(cluster.reportingSplit == [1, 2, 3] && cluster.net.catchUps == 0 && cluster.term == term)
        #expect([1, 2, 3].map(cluster.workers) == [["w1", "w3"], ["w1", "w3"], ["w2", "w3"]])
    }

    @Test(arguments: Self.seeds)
    func aChangeOvertakesTheOffer(seed: UInt64) throws {
        var cluster = try self.cluster(learners: 1, reverting: [1, 2, 3], seed: seed)
        cluster.start([1, 2, 3])
        let (leader, late) = (cluster.leaders[0], try #require(cluster.net.hosts[4]?.disk))
        cluster.net.loses = { message, _, _ in Self.isOffer(message) }
        cluster.start([4], thenWait: 2)
        try cluster.revoke("w2", at: 1)
        let copies = cluster.net.copies
        cluster.net.deliver(.engine(.copy(late.state, ballot: late.ballot, settled: late.settled)), from: 4, to: leader)
        cluster.net.run(seconds: 60)
        #expect(cluster.reportingSplit == [1, 2, 3, 4] && cluster.net.catchUps == 0 && cluster.net.copies == copies)
        #expect(cluster.workers(at: leader) == ["w1", "w3"] && cluster.workers(at: 4) == ["w2", "w3"])
    }

    /// The history cannot tell whether a write that old was made before the snapshot, or after it on the reverted side.
    @Test func aChangeThatIsOlderThanTheHistoryIsNotGivenUp() throws {
        var cluster = try RevertedCluster(voters: 3, seed: 1)
        let snapshot = cluster.snapshot
        for number in 0..<45 {
            try cluster.administer(.transfer("c\(1 + number % 2)"), at: 1)
            try cluster.enrol("x\(number)", at: 1)
        }
        cluster.revert([1, 2], to: snapshot)
        cluster.start([1, 2])
        try cluster.revoke("w2", at: 1)
        cluster.start([3], thenWait: 60)
        #expect(cluster.reportingSplit == [1, 2, 3] && cluster.workers(at: 1) == ["w1", "w3"])
    }
}
