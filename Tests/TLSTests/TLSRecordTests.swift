import NIOCore
import NIOEmbedded
import TLSAPI
import Testing

/// Data and shutdown with every pair of providers, in memory.
@Suite struct TLSRecordTests {
    /// The sizes are around those of the reused buffer, a record and a delivery.
    @Test(arguments: Providers.all, [1_448, 16_406, 65_536, 1 << 20])
    func dataArrivesUnchanged(_ providers: Providers, readSize: Int) throws {
        let pair = try TLSPair.connected(providers)
        let pattern = ByteBuffer(bytes: (0..<251).map { UInt8($0) })
        var sent = ByteBuffer()
        for size in [1, 0, 2_026, 2_027, 7, 16_384, 16_385, 65_536, 200_000, 3] {
            var message = ByteBuffer()
            while message.readableBytes < size { message.writeImmutableBuffer(pattern) }
            message.moveWriterIndex(to: size)
            sent.writeImmutableBuffer(message)
            pair.client.send(message)
            pair.server.send(message)
        }
        try pair.exchange(size: readSize)
        #expect(pair.server.received == sent && pair.client.received == sent)
    }

    @Test(arguments: Providers.all)
    func aWriteCompletesWhenItsCiphertextIsFlushed(_ providers: Providers) throws {
        let pair = try TLSPair.connected(providers)
        var isWritten = false
        pair.client.channel.write(ByteBuffer(string: "data")).assumeIsolated().whenSuccess { isWritten = true }
        #expect(try pair.client.takeOutput().readableBytes == 0 && !isWritten)
        pair.client.channel.flush()
        #expect(try pair.client.takeOutput().readableBytes > 0 && isWritten)
    }

    @Test(arguments: Providers.all)
    func aDamagedRecordEndsTheConnectionWithAnAlert(_ providers: Providers) throws {
        let (pair, other) = (try TLSPair.connected(providers), try TLSPair.connected(providers))
        pair.client.send("data")
        var record = try pair.client.takeOutput()
        record.setInteger(~(record.getInteger(at: 6, as: UInt8.self) ?? 0), at: 6)
        pair.server.feed(record)
        try pair.exchange()
        #expect(pair.server.received.readableBytes == 0)
        for end in [pair.server, pair.client] {
            #expect(end.errors.map(\.kind) == [.record] && end.events.last == .inactive)
            #expect(end.errors.first?.description.contains("bad record mac") == true, "\(end.errors)")
        }
        // Another connection of the thread does not inherit the error.
        other.client.send("data")
        try other.exchange(size: 10)
        #expect(String(buffer: other.server.received) == "data" && other.server.errors.isEmpty)
    }

    @Test(arguments: Providers.all)
    func closingFromAReadEndsBothSidesCleanly(_ providers: Providers) throws {
        let pair = try TLSPair.connected(providers)
        pair.server.onRead = { context in
            context.writeAndFlush(NIOAny(ByteBuffer(string: "bye")), promise: nil)
            context.close(promise: nil)
        }
        pair.client.send("hello")
        try pair.exchange()
        #expect(String(buffer: pair.client.received) == "bye")
        for end in [pair.server, pair.client] { #expect(end.events == [.completed("test/1"), .inactive]) }
    }

    @Test(arguments: Providers.all)
    func anUnansweredCloseNotifyTimesOut(_ providers: Providers) throws {
        let pair = try TLSPair.connected(providers)
        let channel = pair.server.channel
        channel.close(promise: nil)
        channel.embeddedEventLoop.advanceTime(by: TLSPipeline.shutdownTimeout - .milliseconds(1))
        #expect(channel.isActive)
        channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        #expect(pair.server.events == [.completed("test/1"), .inactive])
    }

    @Test(arguments: Providers.all)
    func anEndWithoutCloseNotifyIsAnError(_ providers: Providers) throws {
        let pair = try TLSPair.connected(providers)
        pair.client.drop()
        #expect(try pair.client.takeOutput().readableBytes == 0)
        #expect(pair.client.events == [.completed("test/1"), .error(.truncated), .inactive])
        pair.server.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(pair.server.events.dropFirst().first == .error(.truncated))
    }

    @Test(arguments: Providers.all)
    func withHalfClosureEachDirectionEndsByItself(_ providers: Providers) throws {
        let pair = try TLSPair.connected(providers)
        for end in [pair.server, pair.client] { try end.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true) }
        pair.client.send("request")
        pair.client.channel.close(mode: .output, promise: nil)
        try pair.exchange()
        #expect(pair.client.isOutputClosed)
        pair.server.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(String(buffer: pair.server.received) == "request" && pair.server.events == [.completed("test/1"), .inputClosed])
        pair.server.send("response")
        pair.server.channel.close(mode: .output, promise: nil)
        try pair.exchange()
        #expect(String(buffer: pair.client.received) == "response" && pair.client.events.contains(.inputClosed))
        for end in [pair.server, pair.client] { #expect(end.errors.isEmpty && !end.channel.isActive) }
    }
}
