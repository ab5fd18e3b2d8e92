import ClusterCore
import Daemon
import Foundation
import NIOCore
import Testing
import TunnelTransport
import TunnelWire

@testable import ClusterRuntime
@testable import TunnelServer

/// What a released server leaves behind is read completely and written again in a form that the release can read.
@Suite struct GoldenServerTests {
    @Test(arguments: Golden.releases) func clusterState(release: String) throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "golden-\(UUID())").path
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let file = ClusterFile(directory: directory, name: "controller-1", installation: try self.installation(of: release))
        let released = Data(try Golden.bytes("\(release)/cluster.state"))
        try released.write(to: URL(filePath: file.path))
        try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: file.path)

        let found = try #require(try file.load())
        #expect(found.state.state.voters.voters.map(\.name) == ["controller-1", "controller-2", "controller-3"])
        try FileManager.default.removeItem(atPath: file.path)
        try file.write(found.state, id: found.id)
        #expect(try Data(contentsOf: URL(filePath: file.path)) == released)
    }

    @Test(arguments: Golden.compatibleReleases) func handoff(release: String) throws {
        var unread: ByteBuffer? = ByteBuffer(bytes: try Golden.bytes("\(release)/server.handoff"))
        var input = HandoffInput(known: ServerThaw.kinds.union([.header])) { unread.take() }
        var kinds: Set<HandoffKind> = []
        var connections = 0
        while let record = try input.next() {
            kinds.insert(record.kind)
            switch record.kind {
            case .header: try self.expectRoundTrip(HandoffHeader.self, record)
            case .client:
                try self.expectRoundTrip(FrozenClient.self, record)
                connections += try input.readDriver().connections.count
            case .inbound, .outbound:
                try self.expectRoundTrip(FrozenPeer.self, record)
                connections += try input.readDriver().connections.count
                _ = try input.readGossipChannel()
            case .openings: _ = try input.readConnections()
            case .clusterState:
                let file = ClusterFile(directory: "/", name: "controller-1", installation: try self.installation(of: release))
                let found = try #require(file.load(handedOver: record.payload))
                #expect(found.state.state.voters.voters.count == 3)
            default: Issue.record("a record of kind 0x\(record.kind) was left over")
            }
        }
        #expect(kinds.isSuperset(of: [.header, .client, .inbound, .outbound]))
        #expect(connections >= 3, "a forward, a mapped port and a relayed stream were open")
    }

    private func installation(of release: String) throws -> WireID {
        let id = String(decoding: try Golden.bytes("\(release)/installation-id"), as: UTF8.self)
        return try #require(WireID(id.trimmingCharacters(in: .whitespacesAndNewlines)))
    }

    private func expectRoundTrip<Value: Codable>(_ type: Value.Type, _ record: HandoffRecord) throws {
        try Golden.expectKept(record.payload.readableBytesView, in: JSONEncoder().encode(record.document(type)))
    }
}
