import AdminModel
import ClusterAPI
import Foundation
import NIOCore
import ServerFiles
import StateFiles
import Support
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct FleetEventTests {
    private var ledger = FleetLedger(server: "c1", now: 1_000)

    private mutating func update(linked: [String], only names: Set<String>?, at now: UInt64) {
        let samples = linked.map {
            SessionSample(name: $0, version: "0.5.0", address: "10.0.0.1:1", link: WorkerLink(isAttached: true), isSeen: true)
        }
        self.ledger.update(samples, elsewhere: [:], enrolled: ["w1", "w2"], only: names, now: now)
    }

    @Test mutating func aWorkerWithoutEventsStaysOnlineAndIsSeenUntilItLeaves() {
        self.update(linked: ["w1", "w2"], only: nil, at: 1_000)
        let revision = self.ledger.revision
        self.ledger.changed = []
        for second in 2...50 { self.update(linked: [], only: [], at: UInt64(second) * 1_000) }
        #expect(self.ledger.missing.isEmpty)
        #expect(self.ledger.changed.isEmpty)
        #expect(self.ledger.revision == revision)
        self.update(linked: [], only: ["w1"], at: 51_000)
        #expect(self.ledger.missing == ["w1"])
        #expect(self.ledger.changed == ["w1"])
        #expect(self.ledger.revision > revision)
        #expect(self.ledger.sighting(of: "w1").lastSeen == 50_000)
        #expect(self.ledger.sighting(of: "w2").lastSeen == 51_000)
    }

    @Test mutating func anOutdatedClientIsListedWhileItKeepsTrying() {
        let refused = SessionSample(
            name: "shop", version: "gotunnel/0.7.0", address: "10.0.0.1:1", isSeen: true, isOutdated: true)
        self.ledger.update([refused], elsewhere: [:], enrolled: [], only: ["shop"], now: 2_000)
        let rows = self.ledger.page(ListQuery()).rows
        #expect(rows.map(\.version) == ["gotunnel/0.7.0"] && rows.map(\.state) == [.offline])
        self.ledger.update([], elsewhere: [:], enrolled: [], now: 200_000)
        #expect(self.ledger.page(ListQuery()).rows.isEmpty)
    }

    @Test mutating func aPauseOfTheServerDoesNotCountAsSeeingIt() {
        self.update(linked: ["w1"], only: nil, at: 1_000)
        self.update(linked: [], only: [], at: 500_000)
        self.update(linked: [], only: ["w1"], at: 501_000)
        #expect(self.ledger.sighting(of: "w1").lastSeen == 1_000)
    }
}

/// Servers that exchange encoded reports once a second, with a registry that is never behind.
private struct Cluster {
    struct Server {
        var ledger: FleetLedger
        var exchange = FleetExchange()
        var sessions: [String: SessionSample] = [:]
    }

    var now: UInt64 = 1_000_000_000
    var enrolled: Set<String> = ["w1", "w2"]
    var servers: [String: Server] = [:]
    /// The reports that are lost, as `FROM>TO`.
    var cuts: Set<String> = []
    /// Of the last second.
    var reports: [FleetReport] = []

    init() { for name in ["c1", "c2", "c3"] { self.start(name) } }

    mutating func start(_ name: String, stored: [String: WorkerHistory] = [:]) {
        self.servers[name] = Server(ledger: FleetLedger(server: name, stored: stored, now: self.now))
    }

    mutating func link(_ worker: String, to server: String, bytes: UInt64 = 0, version: String = "0.3.0") {
        self.servers[server]?.sessions[worker] = SessionSample(
            name: worker, version: version, address: "10.0.0.1:1", traffic: .init(received: bytes, sent: 2 * bytes),
            link: WorkerLink(isAttached: true), isSeen: true)
    }

    mutating func run(seconds: Int = 3) throws {
        for _ in 0..<seconds {
            (self.now, self.reports) = (self.now + 1_000, [])
            for name in self.servers.keys.sorted() { try self.tick(name) }
        }
    }

    private mutating func tick(_ name: String) throws {
        var server = try #require(self.servers[name])
        self.servers[name] = nil
        let elsewhere = Dictionary(self.servers.flatMap { peer in peer.value.sessions.keys.map { ($0, [peer.key]) } }) { $0 + $1 }
        server.ledger.update(Array(server.sessions.values), elsewhere: elsewhere, enrolled: self.enrolled, now: self.now)
        for index in server.sessions.values.indices { server.sessions.values[index].traffic = .init() }
        server.exchange.note(changed: exchange(&server.ledger.changed, with: []))
        for (peer, sent) in server.exchange.reports(to: Set(self.servers.keys), from: server.ledger) {
            let report = try FleetReport(message: sent.message)
            self.reports.append(report)
            guard !self.cuts.contains("\(name)>\(peer)") else { continue }
            self.servers[peer]?.exchange.received(report, from: name)
            self.servers[peer]?.ledger.merge(report.items, from: name, now: self.now)
        }
        self.servers[name] = server
    }

    /// The list, which all servers must agree on.
    func rows(sourceLocation: SourceLocation = #_sourceLocation) -> [WorkerRow] {
        var lists = self.servers.values.map { $0.ledger.page(ListQuery()).rows }
        // How a link has ended is what each server has seen itself.
        for list in lists.indices {
            for row in lists[list].indices { (lists[list][row].linkEnd, lists[list][row].lastFindings) = (nil, nil) }
        }
        #expect(lists.allSatisfy { $0 == lists[0] }, sourceLocation: sourceLocation)
        return lists[0]
    }
}

@Suite struct FleetTests {
    @Test func everyServerListsEveryWorker() throws {
        var cluster = Cluster()
        cluster.link("w1", to: "c1", bytes: 100)
        cluster.link("w1", to: "c2", bytes: 10)
        cluster.link("by-hand", to: "c3")
        try cluster.run()
        let rows = cluster.rows()
        #expect(rows.map(\.name) == ["by-hand", "w1", "w2"] && rows.map(\.enrolled) == [false, true, true])
        #expect(rows.map(\.state) == [.online, .online, .offline] && rows[2].lastSeen == nil)
        #expect(rows[1].bytesIn == 110 && rows[1].bytesOut == 220 && rows[1].links.map(\.server) == ["c1", "c2"])
        #expect(cluster.servers["c3"]?.ledger.totals == WorkerTotals(online: 2, offline: 1, offlineNames: ["w2"]))
        #expect(cluster.servers["c3"]?.ledger.versions == [VersionCount(version: "0.3.0", count: 2)])
        cluster.servers["c3"]?.sessions = [:]
        try cluster.run()
        #expect(cluster.rows().map(\.name) == ["w1", "w2"])
    }

    @Test func anIdleWorkerCausesNeitherItemsNorWrites() throws {
        var cluster = Cluster()
        cluster.link("w1", to: "c1")
        cluster.servers["c1"]?.sessions["w1"]?.link?.roundTrip = 20_000
        try cluster.run()
        cluster.servers["c1"]?.ledger.hasNews = false
        cluster.servers["c1"]?.sessions["w1"]?.link?.roundTrip = 22_000
        try cluster.run(seconds: 1)
        #expect(cluster.reports.allSatisfy { $0.items.isEmpty } && cluster.servers["c1"]?.ledger.hasNews == false)
        #expect(cluster.rows()[0].lastSeen?.milliseconds == Int64(cluster.now))
    }

    @Test func aSessionWithoutALinkIsOfflineSinceTheLinkWasLost() throws {
        var cluster = Cluster()
        cluster.link("w1", to: "c1")
        try cluster.run()
        let lostAt = Int64(cluster.now)
        cluster.servers["c1"]?.sessions["w1"]?.link?.isAttached = false
        cluster.servers["c1"]?.sessions["w1"]?.isSeen = false
        try cluster.run(seconds: 20)
        let row = cluster.rows()[0]
        #expect(row.state == .offline && row.lastSeen?.milliseconds == lostAt && row.links.map(\.linked) == [false])
    }

    @Test func aLostReportIsMadeUpFor() throws {
        var cluster = Cluster()
        try cluster.run()
        cluster.link("w1", to: "c1", bytes: 5)
        cluster.cuts = ["c1>c2", "c3>c2"]
        try cluster.run()
        #expect(cluster.servers["c2"]?.ledger.page(ListQuery()).rows[0].bytesIn == 0)
        cluster.cuts = []
        try cluster.run()
        #expect(cluster.rows()[0].bytesIn == 5)
    }

    @Test func theLastReportOfADyingServerReachesAll() throws {
        var cluster = Cluster()
        cluster.link("w1", to: "c1")
        try cluster.run()
        cluster.link("w1", to: "c1", bytes: 7)
        cluster.cuts = ["c1>c2"]
        try cluster.run(seconds: 1)
        cluster.servers["c1"] = nil
        try cluster.run()
        #expect(cluster.rows()[0].state == .offline && cluster.rows()[0].bytesIn == 7)
    }

    @Test func aServerWithoutItsFileLearnsEverythingAgain() throws {
        var cluster = Cluster()
        cluster.link("w1", to: "c1", bytes: 5, version: "0.2.0")
        try cluster.run()
        cluster.start("c1")
        try cluster.run()
        #expect(cluster.rows()[0].version == "0.2.0" && cluster.rows()[0].lastSeen != nil)
        cluster.link("w1", to: "c1", bytes: 1)
        try cluster.run()
        #expect(cluster.rows()[0].version == "0.3.0" && cluster.rows()[0].bytesIn == 6)
    }

    @Test func aRevokedWorkerIsHiddenAtOnceAndForgottenLater() throws {
        var cluster = Cluster()
        cluster.link("w1", to: "c1")
        try cluster.run()
        cluster.servers["c1"]?.sessions = [:]
        cluster.enrolled = ["w2"]
        try cluster.run()
        #expect(cluster.rows().map(\.name) == ["w2"])
        try cluster.run(seconds: Int(FleetLedger.retention / 1_000))
        #expect(cluster.servers.values.allSatisfy { $0.ledger.names.isEmpty })
    }

    @Test func neitherAPauseNorAWrongClockMovesLastSeen() {
        var ledger = FleetLedger(server: "c1", now: 1_000)
        ledger.update([], elsewhere: ["w1": ["c2"]], enrolled: ["w1"], now: 2_000)
        ledger.update([], elsewhere: ["w1": ["c2"]], enrolled: ["w1"], now: 3_600_000)
        var future = WorkerHistory()
        future.lastSeen = .max
        future.add(.init(received: .max, sent: 1), at: "c2")
        future.add(.init(received: .max, sent: 1), at: "c3")
        ledger.merge([.init(name: "w1", history: future)], from: "c2", now: 3_600_000)
        let row = ledger.page(ListQuery()).rows[0]
        #expect(row.lastSeen?.milliseconds == 2_000 && row.bytesIn == .max && row.bytesOut == 2)
    }

    @Test func tenThousandWorkersTravelInBoundedReports() throws {
        var cluster = Cluster()
        cluster.servers["c3"] = nil
        cluster.enrolled = Set((0..<10_000).map { "worker-\($0)" })
        for name in cluster.enrolled where name != "worker-1" { cluster.link(name, to: "c1", bytes: 1) }
        try cluster.run(seconds: 1)
        #expect(!cluster.reports.isEmpty)
        #expect(cluster.reports.allSatisfy { $0.message.readableBytes < FleetExchange.reportLimit + 1_000 })
        try cluster.run(seconds: 2)
        let ledger = try #require(cluster.servers["c2"]?.ledger)
        #expect(ledger.histories.values.count { $0.totalTraffic.received == 1 } == 9_999)
        #expect(ledger.page(ListQuery(filter: "state=offline")).rows.map(\.name) == ["worker-1"])
    }

    @Test func aPageCanBeginAfterAName() throws {
        var (cluster, query) = (Cluster(), ListQuery(limit: 1))
        cluster.enrolled = ["a", "c", "d"]
        try cluster.run(seconds: 1)
        for name in ["a", "b"] {
            query.after = name
            let page = try #require(cluster.servers["c1"]?.ledger.page(query))
            #expect(page.rows.map(\.name) == ["c"] && page.total == 2)
        }
    }

    @Test func aKeyedFilterIsExact() throws {
        var cluster = Cluster()
        cluster.enrolled = ["w1", "w10", "offline-store"]
        cluster.link("offline-store", to: "c1")
        try cluster.run()
        func names(_ filter: String) -> [String]? {
            cluster.servers["c2"]?.ledger.page(ListQuery(filter: filter)).rows.map(\.name)
        }
        #expect(names("w1") == ["w1", "w10"] && names("client=W1") == ["w1"] && names("state=offline") == ["w1", "w10"])
    }

    @Test func theFileKeepsTheHistoryAndDetectsDamage() throws {
        let directory = "\(NSTemporaryDirectory())/fleet-\(UUID())"
        try StateFile.makeDirectory(directory)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var cluster = Cluster()
        cluster.link("w1", to: "c1", bytes: 5)
        try cluster.run()
        let (file, histories) = (FleetFile(directory: directory), try #require(cluster.servers["c2"]?.ledger.histories))
        #expect(try file.load().isEmpty)
        try file.save(histories)
        #expect(try file.load() == histories)
        var bytes = try #require(try StateFile.read(file.path, as: .open)).bytes
        bytes[bytes.count - 2] ^= 1
        try StateFile.write(bytes, to: file.path, mode: 0o600)
        #expect(throws: StateProblem.self) { try file.load() }
    }

    @Test func aTruncatedReportIsRejected() {
        var history = WorkerHistory()
        history.add(.init(received: 1, sent: 2), at: "c1")
        let message = FleetReport(sequence: 1, items: [.init(name: "w1", history: history, link: .init(isAttached: true))])
            .message
        for length in 0..<message.readableBytes {
            #expect(throws: WireError.self) {
                try FleetReport(message: ByteBuffer(bytes: message.readableBytesView.prefix(length)))
            }
        }
    }
}
