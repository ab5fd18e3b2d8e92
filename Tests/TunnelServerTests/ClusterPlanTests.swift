import ClusterAPI
import ClusterCore
import Foundation
import NIOCore
import ServerFiles
import Settings
import StateFiles
import Testing
import TunnelWire

@testable import TunnelServer

/// How a start treats the state directory.
@Suite final class ClusterPlanTests {
    private static let peers =
        "cluster: {advertise: \"a:1\", peers: [\"a:1\", \"b:1\"], secrets: [\(String(repeating: "0f1e2d3c", count: 8))]}"
    private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("cluster-plan-\(UUID())").path
    private let installation = WireID(high: 1, low: 2)

    init() throws { try StateFile.makeDirectory(self.directory) }

    deinit { try? FileManager.default.removeItem(atPath: self.directory) }

    private func start(_ more: String = "", handedOver: [UInt8]? = nil) throws -> ClusterPlan {
        let configEnvironment = ConfigEnvironment(environment: [:], hostName: "a", userID: 0, files: SystemFiles())
        let text = "server: {token: weak, allow_weak_token: true, state_dir: \"\(self.directory)\", \(more)}"
        let settings = try #require(SettingsLoader.check(text: text, name: "server.yaml", in: configEnvironment).server)
        var rng = SystemRandomNumberGenerator()
        let plan: ClusterPlan = try ClusterPlan.load(
            settings, installation: self.installation, instance: self.installation, software: "", etcd: nil,
            handedOver: handedOver.map { ByteBuffer(bytes: $0) }, using: &rng)
        try plan.updateMarker()
        return plan
    }

    /// Writes the state of a cluster of one that has assigned a dynamic port.
    private func run(_ plan: ClusterPlan, generation: UInt64 = 1) throws {
        let ballot = Ballot(term: 1, sequence: 1)
        var stored = StoredState(generation: generation, term: 1, ballot: ballot, settled: ballot)
        stored.state.cluster = WireID(high: 7, low: 7)
        stored.state.voters = VoterSet(epoch: 1, voters: [plan.configuration.voter])
        stored.state.grants[20_005] = PortGrant(client: "w1", installation: self.installation, exposure: "ssh", token: ballot)
        try plan.file.write(stored, id: plan.configuration.id)
    }

    @Test func aServerThatRanAloneStartsOverAndKeepsItsPorts() throws {
        let alone = try self.start()
        try self.run(alone)
        for isFirst in [true, false] {
            let plan = try self.start(Self.peers)
            #expect(plan.hasLeftStandalone == isFirst && plan.stored == StoredState(generation: 1))
            #expect(plan.configuration.id != alone.configuration.id)
            #expect(plan.reservations["w1"]?.ports.map { "\($0.port) \($0.pickedFor ?? "")" } == ["20005 ssh"])
        }
    }

    /// Its peers may be learners of that cluster.
    @Test func theOnlyVoterOfAClusterKeepsItsState() throws {
        try self.run(try self.start(Self.peers))
        #expect(try self.start(Self.peers).stored?.cluster != nil)
    }

    @Test func soDoesOneThatAnEarlierVersionHasRunSince() throws {
        try self.run(try self.start(), generation: 2)
        #expect(try self.start(Self.peers).stored?.cluster != nil)
    }

    @Test func theStateOfAHandoffIsLaterThanTheFile() throws {
        let old: ClusterPlan = try self.start(Self.peers)
        try self.run(old)
        let later = StoredState(generation: 2, term: 5)
        let snapshot: [UInt8] = old.file.snapshot(of: later, id: old.configuration.id)
        #expect(try self.start(Self.peers, handedOver: snapshot).stored == later)
        #expect(try self.start(Self.peers, handedOver: []).stored?.term == 1)
    }

    /// That is how an operator takes a server out of its cluster.
    @Test func aFileThatWasMovedAwayDoesNotReturnWithAHandoff() throws {
        let old: ClusterPlan = try self.start(Self.peers)
        try FileManager.default.removeItem(atPath: "\(self.directory)/cluster.state")
        let snapshot: [UInt8] = old.file.snapshot(of: StoredState(generation: 2, term: 5), id: old.configuration.id)
        #expect(try self.start(Self.peers, handedOver: snapshot).stored == nil)
    }

    @Test(arguments: ["{", "{\"version\": 2, \"reservations\": []}"]) func damagedReservationsAreRefusedAndKept(
        text: String
    ) throws {
        let path = ReservationFile(directory: self.directory).path
        try StateFile.write(Array(text.utf8), to: path, mode: 0o600)
        let problem = #expect(throws: StateProblem.self) { try self.start() }
        #expect(problem?.description.hasPrefix("\(path) is damaged or of a newer version: remove it") == true)
        #expect(try String(contentsOfFile: path, encoding: .utf8) == text)
    }
}
