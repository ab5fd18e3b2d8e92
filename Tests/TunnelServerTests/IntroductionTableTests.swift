import Addresses
import ClusterAPI
import Identity
import Support
import Testing
import TunnelWire

@testable import ClusterRecords
@testable import TunnelServer

/// w1 and w2 share a site. w3 has the same subnet behind another router.
@Suite struct IntroductionTableTests {
    private var table = IntroductionTable()
    private var cluster: IntroductionTable.Cluster

    private static func address(_ worker: UInt8) -> NodeAddress { NodeAddress(0xC613_0000 + UInt32(worker)) }

    private static func key(_ worker: UInt8) -> AuthenticationKey {
        AuthenticationKey(tokenID: "0000000\(worker)", revealed: Array(repeating: worker, count: 32))
    }

    private static func locator(behind router: UInt8, subnet: Int = 1) -> Locator {
        var locator = Locator(port: 17_100, locals: [.init(address: 0xC0A8_000A + UInt32(subnet) << 8, prefixLength: 24)])
        locator.observed = [203, 0, 113, router]
        return locator
    }

    init() throws {
        var input = NodeTable.Input(name: "c1", range: try #require(CIDR("198.19.0.0/16")), addresses: [:])
        var records = Records()
        for worker in UInt8(1)...3 {
            let name = "w\(worker)"
            input.addresses[.worker(name)] = NodeAddressRecord(address: Self.address(worker).ip)
            records[RecordKind.worker.key(name)] = MachineRecord(key: Self.key(worker), since: Timestamp(milliseconds: 1)).bytes
            var claims = RouteClaims(isNode: true)
            claims.locator = Self.locator(behind: worker / 3)
            self.table.set(claims, of: name, at: "c1")
        }
        self.cluster = IntroductionTable.Cluster(isEnabled: true, records: records, nodes: NodeTable(input)) { _ in true }
    }

    private mutating func answer(to worker: UInt8, about others: UInt8...) -> [Introduction] {
        let report = PathReport(locator: nil, paths: others.map { .init(address: Self.address($0), problem: "") })
        return self.table.answer(report, of: "w\(worker)", key: Self.key(worker), in: self.cluster).workers
    }

    @Test mutating func onlyNeighboursAreIntroducedUnasked() {
        #expect(self.answer(to: 1).map(\.name) == ["w2"])
        #expect(self.answer(to: 3) == [])
    }

    @Test mutating func eachPairHasItsOwnKey() {
        let keys = self.answer(to: 1, about: 3).compactMap(\.key)
        #expect(keys == (self.answer(to: 2) + self.answer(to: 3, about: 1)).compactMap(\.key))
        #expect(Set(keys).count == 2)
    }

    @Test mutating func theCommonRouterIsNoCandidate() {
        #expect(self.answer(to: 1, about: 3).map(\.locator?.observed) == [[], [203, 0, 113, 1]])
    }

    @Test mutating func aDenialSaysWhyAndDisclosesNoAddress() {
        self.cluster.records[RecordKind.worker.key("w2")] = nil
        self.cluster.mayConnect = { $0 != "w3" }
        let answer = self.answer(to: 1, about: 3, 9)
        #expect(answer.map(\.verdict) == [.denied(.notEnrolled), .denied(.unknown), .denied(.unknown)])
        #expect(answer.compactMap(\.locator) == [])
    }

    @Test mutating func aChangeConcernsOnlyThoseWhoWereTold() {
        _ = self.answer(to: 1, about: 3) + self.answer(to: 2)
        self.table.set(nil, of: "w3", at: "c1")
        #expect(self.table.stale == ["w1"])
        self.table.forget("w1")
        #expect(self.table.count == 1)
    }

    @Test func theSubnetsOfASiteAreNeighboursUntilItIsLarge() {
        var index = SiteIndex()
        for number in 1...33 { _ = index.set(Self.locator(behind: 1, subnet: number % 3), of: "w\(number)") }
        #expect(index.neighbours(of: "w1").count == 32)
        let told = index.set(Self.locator(behind: 1, subnet: 0), of: "w34")
        #expect(Set(told).count == 34)
        #expect(index.neighbours(of: "w1").count == 10)
    }

    /// All sites use the same two LAN ranges.
    @Test func aThousandWorkersInSitesOfFourHaveThreeNeighboursEach() {
        var index = SiteIndex()
        for number in 0..<1_000 { _ = index.set(Self.locator(behind: UInt8(number / 4), subnet: number % 2), of: "w\(number)") }
        for number in 0..<1_000 {
            let site = (0..<4).map { number / 4 * 4 + $0 }
            #expect(index.neighbours(of: "w\(number)") == site.filter { $0 != number }.map { "w\($0)" }.sorted())
        }
    }

    @Test func inALargeSiteNeighboursAreBoundedAndMutual() {
        var index = SiteIndex()
        let names = (1...100).map { "w\($0)" }
        for name in names { _ = index.set(Self.locator(behind: 1), of: name) }
        for name in names {
            let mutual = Set(index.neighbours(of: name).filter { index.neighbours(of: $0).contains(name) })
            #expect(mutual.count == Introductions.neighbourLimit)
        }
    }
}
