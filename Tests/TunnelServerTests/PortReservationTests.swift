import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import TunnelServer

/// Fixed ports whose clients are disconnected, on servers that exchange state with a delay.
@Suite struct PortReservationTests {
    private struct Server {
        let name: String
        var table = PortTable()

        func source(_ client: String) -> PortTable.Source { PortTable.Source(server: self.name, client: client) }

        /// A REGISTER here, with every port granted.
        mutating func register(_ client: String, _ ports: [UInt16], at time: UInt64) {
            let wanted = ports.map { ExposureDeclaration(name: "e\($0)", mappedPort: $0, isHealthy: true) }
            self.table.keepOnly(wanted, of: client, time: time)
            self.hear(client, ports, from: self.name, at: time)
        }

        mutating func hear(_ client: String, _ ports: [UInt16], from server: String, at time: UInt64) {
            let record = ClientRecord(
                installation: WireID(high: 1, low: 1), instance: WireID(high: 1, low: 2), address: "", since: 0,
                exposures: ports.map { ExposureRecord(name: "e\($0)", port: .fixed($0, claimedAt: time), isHealthy: true) })
            self.table.set(PortTable.Source(server: server, client: client), record, now: Instant(nanoseconds: 0), time: time)
        }

        mutating func lose(_ client: String, at time: UInt64) {
            self.table.set(self.source(client), nil, now: Instant(nanoseconds: 0), time: time)
            self.table.expire(now: Instant(nanoseconds: 0) + PortTable.linger)
        }

        mutating func merge(_ other: Server, at time: UInt64) {
            for client in other.table.reservations.clients {
                guard let record = other.table.reservations.record(of: client) else { continue }
                self.table.merge(record, of: self.source(client), time: time)
            }
        }

        func reserver(_ port: ListenPort = 20_001) -> String? { self.table.reservations.holder(of: port)?.client }
    }

    private var a = Server(name: "a")
    private var b = Server(name: "b")
    private let day: UInt64 = 24 * 3_600_000

    private mutating func reserveForW1() {
        self.a.register("w1", [20_001], at: 10)
        self.a.lose("w1", at: 20)
    }

    @Test mutating func aPortStaysItsClientsWhileThatIsAway() {
        self.reserveForW1()
        let conflict = self.a.table.conflict(on: 20_001, for: PortHolder(client: "w2", exposure: "x"))
        #expect(conflict == "port 20001 is reserved for client w1: choose another, or run gotunnelctl release 20001 on a server")
        #expect(!self.a.table.isWanted(20_001), "nobody listens for days")
        let renamed = PortHolder(client: "w1", exposure: "renamed")
        #expect(self.a.table.conflict(on: 20_001, for: renamed) == nil && self.a.table.claimedAt(20_001, by: renamed) == 10)
    }

    /// Every session begins with an empty record, and a server's rules may forbid a port by mistake.
    @Test mutating func anEmptyRecordGivesNothingUp() {
        self.reserveForW1()
        self.a.hear("w1", [], from: "a", at: 30)
        #expect(self.a.reserver() == "w1")
        self.a.register("w1", [20_002], at: 40)
        #expect(self.a.reserver() == nil && self.a.reserver(20_002) == "w1")
    }

    @Test mutating func aGrantOfAnOlderServerIsNotFollowed() {
        self.reserveForW1()
        self.a.hear("w2", [20_001], from: "old", at: 30)
        #expect(self.a.table.holder(of: 20_001) == nil)
        #expect(self.a.table.release(20_001, time: 40) == .released(client: "w1"))
        #expect(self.a.table.holder(of: 20_001)?.client == "w2" && self.a.reserver() == "w2")
    }

    @Test mutating func aServerThatKnewNothingTakesItsGrantBack() {
        self.reserveForW1()
        self.b.register("w2", [20_001], at: 30)
        _ = self.b.table.takeChanged()
        self.b.merge(self.a, at: 40)
        #expect(self.b.table.holder(of: 20_001) == nil && self.b.table.takeChanged() == [20_001])
    }

    @Test mutating func givingUpAPortKeepsOtherClientsReservations() {
        self.reserveForW1()
        self.b.register("w2", [20_001], at: 30)
        self.b.register("w2", [], at: 40)
        self.a.merge(self.b, at: 50)
        #expect(self.a.reserver() == "w1")
    }

    @Test mutating func aServerThatWasDownDoesNotUndoARelease() {
        self.reserveForW1()
        self.b.merge(self.a, at: 30)
        // The releasing server's clock is behind.
        #expect(self.a.table.release(20_001, time: 5) == .released(client: "w1"))
        self.a.merge(self.b, at: 50)
        self.b.merge(self.a, at: 50)
        #expect(self.a.reserver() == nil && self.b.reserver() == nil)
        #expect(self.b.table.release(20_001, time: 60) == .notReserved)
    }

    @Test mutating func aPortInUseIsNotReleased() {
        self.a.register("w1", [20_001], at: 10)
        #expect(self.a.table.release(20_001, time: 20) == .inUse(PortHolder(client: "w1", exposure: "e20001")))
        // Nor can a server that is partitioned from the client's server release it.
        self.b.merge(self.a, at: 30)
        #expect(self.b.table.release(20_001, time: 40) == .released(client: "w1"))
        self.a.merge(self.b, at: 50)
        self.b.merge(self.a, at: 60)
        #expect(self.a.reserver() == "w1" && self.b.reserver() == "w1")
    }

    @Test mutating func sevenDaysCountFromTheLastUse() {
        self.a.register("w1", [20_001], at: 0)
        self.b.merge(self.a, at: 0)
        self.a.table.sweepReservations(time: 30 * self.day)
        self.a.lose("w1", at: 30 * self.day)
        self.a.table.sweepReservations(time: 37 * self.day - 1)
        #expect(self.a.reserver() == "w1")
        self.a.table.sweepReservations(time: 37 * self.day)
        self.a.merge(self.b, at: 37 * self.day)
        #expect(self.a.table.reservations.clients.isEmpty)
    }

    @Test mutating func oneClientReservesABoundedNumber() {
        for round in 0..<8 as Range<UInt16> {
            let first: UInt16 = 20_000 + round * 200
            let ports = Array(first..<first + 200)
            self.a.register("w1", ports, at: UInt64(round) * 10)
            self.b.hear("w1", ports, from: "old", at: UInt64(round) * 10)
        }
        #expect(self.a.table.reservations.active(of: "w1").map(\.port.number) == Array(21_400..<21_600))
        #expect(self.a.table.reservations.record(of: "w1")?.ports.count == ReservationRecord.limit)
        #expect(self.b.table.reservations.active(of: "w1").count == Limits.exposures)
    }

    /// Each change is published and merged by the other servers, which must terminate.
    @Test(arguments: 0..<20 as Range<UInt64>) func copiesConverge(seed: UInt64) {
        var servers = ["a", "b", "c"].map { Server(name: $0) }
        var state = seed
        func draw(_ count: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % count
        }
        for step in 0..<200 as Range<UInt64> {
            let (index, client, port) = (draw(3), "w\(draw(3))", UInt16(20_000 + draw(4)))
            let time = step + UInt64(draw(20))
            switch draw(4) {
            case 0: servers[index].register(client, [port], at: time)
            case 1: servers[index].lose(client, at: time)
            case 2: _ = servers[index].table.release(ListenPort(port), time: time)
            default:
                let other = servers[draw(3)]
                servers[index].merge(other, at: time)
            }
        }
        for _ in 0..<4 { for index in 0..<3 { for other in servers { servers[index].merge(other, at: 300) } } }
        for client in ["w0", "w1", "w2"] {
            let records = servers.map { $0.table.reservations.record(of: client) }
            #expect(records.allSatisfy { $0 == records[0] })
        }
    }

    @Test mutating func aPortPickedAloneLeadsToItsExposureUntilTheLeaderDecides() {
        let holder = PortHolder(client: "w1", exposure: "ssh")
        let record = ReservationRecord(ports: [PortReservation(port: 20_007, claimedAt: 1, updatedAt: 1, pickedFor: "ssh")])
        self.a.table.merge(record, of: self.a.source("w1"), time: 2)
        self.a.table.keepOnly(
            [ExposureDeclaration(name: "ssh", mappedPort: nil, isHealthy: true, wantsPort: true)], of: "w1", time: 3)
        #expect(self.a.table.all == [20_007] && self.a.table.holder(of: 20_007) == holder)
        #expect(self.a.table.carriedPort(of: holder) == 20_007)
        let token = Ballot(term: 1, sequence: 1)
        self.a.table.assign([
            MappedPort(port: 20_000, client: "w1", installation: WireID(high: 1, low: 1), exposure: "ssh", token: token)
        ])
        self.a.table.dropSettledCarriedPorts(time: 4)
        #expect(self.a.table.all == [20_000] && self.a.reserver(20_007) == nil)
    }
}
