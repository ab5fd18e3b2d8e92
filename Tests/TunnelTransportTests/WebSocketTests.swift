import NIOCore
import NIOEmbedded
import Testing
import TunnelWire

@testable import TunnelTransport

@Suite struct WebSocketTests {
    private static func channel(as role: WebSocketStream.Role) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel()
        try WebSocketStream.add(to: channel.pipeline.syncOperations, as: role)
        try channel.connect(to: SocketAddress(ipAddress: "192.0.2.1", port: 443)).wait()
        return channel
    }

    private static func all(_ read: () throws -> ByteBuffer?) rethrows -> [UInt8] {
        var bytes: [UInt8] = []
        while let next = try read() { bytes += next.readableBytesView }
        return bytes
    }

    @Test func aLargeWriteIsMaskedAndArrivesWhole() throws {
        let (client, server) = (try Self.channel(as: .client), try Self.channel(as: .server))
        let sent = (0..<2 * WebSocketStream.frameLimit + 1).map { UInt8($0 % 251) }
        try client.writeOutbound(ByteBuffer(bytes: sent))
        let wire = try Self.all { try client.readOutbound() }
        #expect(wire.prefix(2) == [0x82, 0xff])
        try server.writeInbound(ByteBuffer(bytes: wire))
        #expect(try Self.all { try server.readInbound() } == sent)
    }

    @Test func aPingBetweenFragmentsIsAnswered() throws {
        let server = try Self.channel(as: .server)
        try server.writeInbound(ByteBuffer(bytes: [0x02, 1, 10, 0x89, 1, 7, 0x80, 1, 11]))
        #expect(try Self.all { try server.readInbound() } == [10, 11])
        #expect(try Self.all { try server.readOutbound() } == [0x8a, 1, 7])
    }

    @Test(arguments: [[0x81, 1, 65], [0x82, 127, 0, 0, 0, 0, 0, 1, 0, 1]] as [[UInt8]])
    func aTextOrOversizedFrameEndsTheLink(frame: [UInt8]) throws {
        let server = try Self.channel(as: .server)
        let error = #expect(throws: HandshakeError.self) { try server.writeInbound(ByteBuffer(bytes: frame)) }
        #expect(error?.failure == .malformed)
        #expect(!server.isActive)
    }

    /// A link that moves to another event loop closes its first channel, and goes on using the socket.
    @Test(arguments: [false, true]) func closingSendsAFrameOnlyAfterData(hasWritten: Bool) throws {
        let server = try Self.channel(as: .server)
        if hasWritten { try server.writeOutbound(ByteBuffer(bytes: [1])) }
        try server.close().wait()
        #expect(try Self.all { try server.readOutbound() } == (hasWritten ? [0x82, 1, 1, 0x88, 2, 0x03, 0xe8] : []))
    }

    @Test func onlyTheAnswerToItsOwnKeyOpensAWebSocket() throws {
        let (handshake, other) = (WebSocketHandshake(), WebSocketHandshake())
        let request = handshake.request(authority: "tunnel.example.org", path: "/")
        let response = try #require(WebSocketHandshake.response(to: request, on: EmbeddedChannel()))
        try handshake.verify(response)
        let error = #expect(throws: HandshakeError.self) { try other.verify(response) }
        #expect(error?.description.contains("without accepting our WebSocket key") == true)
    }
}
