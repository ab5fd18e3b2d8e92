import Foundation
import NIOCore
import Testing
import TunnelWire

@Suite struct ClientHelloTests {
    private static let corpus = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("../../Fuzz/corpus/ClientHelloFuzz")

    /// The seeds were written by OpenSSL.
    private func seed(_ name: String) throws -> ByteBuffer {
        ByteBuffer(bytes: try Data(contentsOf: Self.corpus.appendingPathComponent(name)))
    }

    @Test(
        arguments: [
            ("server-hint", "tunnel.example.org", "gotunnel-hint/41d4/6c62272e07bb0142"),
            ("placement-hint", "tunnel.example.org", "gotunnel-hint/41d4"), ("placement-name", "p41d4.gotunnel", nil),
            ("bare", nil, nil), ("http", nil, nil),
        ] as [(String, String?, String?)])
    func readsTheServerNameAndTheHint(seed: String, serverName: String?, hint: String?) throws {
        let hello = try #require(ClientHello(peeking: try self.seed(seed)))
        #expect(hello.serverName == serverName && hello.hint?.protocolName == hint)
    }

    @Test func waitsForTheWholeRecordUnlessItIsTooLong() throws {
        let bytes = Array(try self.seed("server-hint").readableBytesView)
        for count in bytes.indices { #expect(ClientHello(peeking: ByteBuffer(bytes: bytes.prefix(count))) == nil) }
        #expect(ClientHello(peeking: ByteBuffer(bytes: [22, 3, 1, 0x40, 1])) == ClientHello())
    }

    @Test func aHintHasTheFormOfTheSpecification() {
        #expect(LinkHint(placement: 0x41d4, server: .init(name: "a")).protocolName == "gotunnel-hint/41d4/af63dc4c8601ec8c")
        #expect(LinkHint(protocolName: "gotunnel-hint/7//later") == LinkHint(placement: 7))
        for name in ["gotunnel/1", "gotunnel-hint", "gotunnel-hint/", "gotunnel-hint/10000"] {
            #expect(LinkHint(protocolName: name) == nil)
        }
    }

    @Test func theFuzzSeedsPassTheirCheck() throws {
        let names = try FileManager.default.contentsOfDirectory(atPath: Self.corpus.path)
        #expect(names.count >= 5)
        for name in names { #expect(ClientHelloCheck.run(Array(try self.seed(name).readableBytesView)) == nil, "\(name)") }
    }
}
