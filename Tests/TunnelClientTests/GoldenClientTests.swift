import Daemon
import Foundation
import NIOCore
import Testing
import TunnelTransport
import TunnelWire

@testable import TunnelClient

/// What a released client leaves behind is read completely and written again with every key.
@Suite struct GoldenClientTests {
    @Test(arguments: Golden.releases) func learnedServers(release: String) throws {
        let released = try Golden.bytes("\(release)/servers.json")
        let learned = try LearnedServersDocument.decode(released).get()
        #expect(learned.first?.announcement.servers.count == 3)
        try Golden.expectKept(released, in: LearnedServersDocument.encode(learned, maximumSize: 1 << 20))
    }

    @Test(arguments: Golden.compatibleReleases) func handoff(release: String) throws {
        var unread: ByteBuffer? = ByteBuffer(bytes: try Golden.bytes("\(release)/client.handoff"))
        var input = HandoffInput(known: ClientThaw.kinds.union([.header])) { unread.take() }
        var kinds: Set<HandoffKind> = []
        var connections = 0
        while let record = try input.next() {
            kinds.insert(record.kind)
            switch record.kind {
            case .header: try self.expectRoundTrip(HandoffHeader.self, record)
            case .link:
                try self.expectRoundTrip(FrozenLink.self, record)
                // Only a link to a host name has this key, and the recorded one was to an IP address.
                let named = String(buffer: record.payload).replacing(#""entry":"#, with: #""address":"[::1]:1","entry":"#)
                try self.expectRoundTrip(FrozenLink.self, HandoffRecord(.link, ByteBuffer(string: named)))
                connections += try input.readDriver().connections.count
            case .clientState:
                try self.expectRoundTrip(FrozenExposures.self, record)
                _ = try input.readConnections()
            default: Issue.record("a record of kind 0x\(record.kind) was left over")
            }
        }
        #expect(kinds == [.header, .link, .clientState])
        #expect(connections >= 3, "a forward, a mapped port and a relayed stream were open")
    }

    private func expectRoundTrip<Value: Codable>(_ type: Value.Type, _ record: HandoffRecord) throws {
        try Golden.expectKept(record.payload.readableBytesView, in: JSONEncoder().encode(record.document(type)))
    }
}
