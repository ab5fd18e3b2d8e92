import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct PortTableTests {
    private var table = PortTable()
    private let start = Instant(nanoseconds: 1_000_000_000)

    /// A registration on `server`: `kubelet` on a fixed port, with its claim time.
    private mutating func claim(
        _ port: UInt16, by client: String, at server: String = "a", since time: UInt64 = 10, isHealthy: Bool = true
    ) {
        self.register(client, at: server, .fixed(port, claimedAt: time), isHealthy: isHealthy)
    }

    private mutating func register(
        _ client: String, at server: String, _ port: ExposureRecord.Port, isHealthy: Bool = true, now: Instant? = nil
    ) {
        let record = ClientRecord(
            installation: WireID(high: 1, low: 1), instance: WireID(high: 1, low: 2), address: "", since: 0,
            exposures: [ExposureRecord(name: "kubelet", port: port, isHealthy: isHealthy)])
        self.table.set(PortTable.Source(server: server, client: client), record, now: now ?? self.start, time: 100)
    }

    private mutating func leave(_ client: String, at server: String, after time: Duration = .zero) {
        self.table.set(PortTable.Source(server: server, client: client), nil, now: self.start + time, time: 100)
    }

    private func holder(_ client: String) -> PortHolder { PortHolder(client: client, exposure: "kubelet") }

    private func grant(_ port: UInt16, to client: String, _ term: UInt64, _ sequence: UInt64) -> MappedPort {
        MappedPort(
            port: port, client: client, installation: WireID(high: 1, low: 1), exposure: "kubelet",
            token: Ballot(term: term, sequence: sequence))
    }

    @Test mutating func theOlderClaimWins() {
        self.claim(20_001, by: "w2", at: "a", since: 20)
        #expect(self.table.holder(of: 20_001) == self.holder("w2"))
        self.claim(20_001, by: "w1", at: "b", since: 30)
        #expect(self.table.holder(of: 20_001) == self.holder("w2"))
        self.claim(20_001, by: "w3", at: "c", since: 5)
        #expect(self.table.holder(of: 20_001) == self.holder("w3"))
    }

    /// Every server must reach the same result, whatever the order of the claims.
    @Test mutating func ofTwoClaimsAtTheSameTimeTheLesserNameWins() {
        self.claim(20_001, by: "w2", at: "a")
        self.claim(20_001, by: "w1", at: "b")
        #expect(self.table.holder(of: 20_001) == self.holder("w1"))
        #expect(self.table.claimedAt(20_001, by: self.holder("w2")) == 10)
        self.leave("w1", at: "b")
        #expect(self.table.holder(of: 20_001) == nil, "it stays reserved for w1")
    }

    @Test mutating func aPortIsKeptForAMinute() {
        self.claim(20_001, by: "w1")
        self.leave("w1", at: "a")
        #expect(self.table.holder(of: 20_001) == self.holder("w1") && self.table.isWanted(20_001))
        #expect(self.table.firmHolder(of: 20_001) == nil)
        self.table.expire(now: self.start + .milliseconds(59_999))
        #expect(self.table.holder(of: 20_001) != nil)
        self.table.expire(now: self.start + .seconds(60))
        #expect(self.table.holder(of: 20_001) == nil && self.table.all.isEmpty)
    }

    @Test mutating func aClientThatMovesKeepsItsPort() {
        self.claim(20_001, by: "w1", at: "a")
        self.claim(20_001, by: "w1", at: "b")
        self.leave("w1", at: "a")
        #expect(self.table.firmHolder(of: 20_001) == self.holder("w1"))
        // The port does not linger, so there is nothing to expire.
        _ = self.table.takeChanged()
        self.table.expire(now: self.start + .seconds(60))
        #expect(self.table.takeChanged() == [])
    }

    /// A connected client that no longer names the port releases it at once.
    @Test mutating func aPortThatIsNamedNoLongerIsFree() {
        self.claim(20_001, by: "w1")
        _ = self.table.takeChanged()
        self.register("w1", at: "a", .none)
        #expect(self.table.holder(of: 20_001) == nil)
        #expect(self.table.takeChanged() == [20_001])
    }

    /// A client registers all its ports again whenever one of its targets goes up or down.
    @Test mutating func onlyPortsThatDifferCountAsChanged() {
        let source = PortTable.Source(server: "a", client: "w1")
        let changes = [[true, true, true], [true, true, true], [true, false, true]].map { health in
            let exposures = health.enumerated().map { index, isHealthy in
                ExposureRecord(name: "e\(index)", port: .fixed(UInt16(20_001 + index), claimedAt: 10), isHealthy: isHealthy)
            }
            let record = ClientRecord(
                installation: WireID(high: 1, low: 1), instance: WireID(high: 1, low: 2), address: "", since: 0,
                exposures: exposures)
            self.table.set(source, record, now: self.start, time: 100)
            return self.table.takeChanged()
        }
        #expect(changes == [[20_001, 20_002, 20_003], [], [20_002]])
    }

    @Test mutating func itListensWhileOneTargetIsUp() {
        self.claim(20_001, by: "w1", at: "a", isHealthy: false)
        #expect(!self.table.isWanted(20_001))
        self.claim(20_001, by: "w1", at: "b", isHealthy: true)
        #expect(self.table.isWanted(20_001))
    }

    @Test mutating func anAssignmentComesBeforeAClaim() {
        self.claim(20_001, by: "w1")
        self.table.assign([self.grant(20_001, to: "w2", 1, 1)])
        #expect(self.table.holder(of: 20_001) == self.holder("w2"))
        #expect(self.table.assignedPort(of: self.holder("w2")) == 20_001)
    }

    /// An older assignment cannot bring back an earlier holder.
    @Test mutating func aLowerTokenIsRefused() {
        self.table.assign([self.grant(20_001, to: "w1", 2, 5)])
        self.table.assign([self.grant(20_001, to: "w2", 2, 4)])
        #expect(self.table.holder(of: 20_001) == nil, "neither: the list is whole, and this entry is not believed")
        self.table.assign([self.grant(20_001, to: "w3", 3, 1)])
        #expect(self.table.holder(of: 20_001) == self.holder("w3"))
    }

    @Test mutating func anEndedGrantStaysEnded() {
        self.table.assign([self.grant(20_001, to: "w1", 2, 5)])
        self.table.unassign(20_001, token: Ballot(term: 3, sequence: 0))
        #expect(self.table.holder(of: 20_001) == nil && self.table.assignedPort(of: self.holder("w1")) == nil)
        self.table.assign([self.grant(20_001, to: "w1", 2, 5)])
        #expect(self.table.holder(of: 20_001) == nil)
    }

    @Test mutating func anAssignedPortFollowsTheHealthOfItsExposure() {
        self.table.assign([self.grant(20_001, to: "w1", 1, 1)])
        #expect(self.table.isWanted(20_001), "whoever connects waits for the client")
        self.register("w1", at: "a", .assigned, isHealthy: false)
        #expect(!self.table.isWanted(20_001))
        _ = self.table.takeChanged()
        self.register("w1", at: "a", .assigned, isHealthy: false)
        #expect(self.table.takeChanged().isEmpty)
        self.leave("w1", at: "a")
        #expect(self.table.isWanted(20_001))
    }
}
