import COpenSSL
import NIOCore
import NIOEmbedded
import TLSAPI
import Testing

/// What only the OpenSSL provider has or guarantees.
@Suite struct OpenSSLTests {
    private let both = Providers(client: .openssl, server: .openssl)

    @Test func aFailureHasTheQueuesTextAndLeavesItEmpty() throws {
        let pair = try TLSPair(self.both, TestPKI())
        pair.server.feed(ByteBuffer(string: "GET / HTTP/1.1\r\n\r\n"))
        #expect(pair.server.errors.map(\.description) == ["http request (OpenSSL error 0A00009C)"])
        #expect(ERR_peek_error() == 0)
    }

    /// With an entry in the queue, SSL_get_error reports an incomplete record as a failure.
    @Test func anEntryThatOtherCodeLeftInTheQueueIsHarmless() throws {
        let pair = try TLSPair.connected(self.both)
        pair.client.send("data")
        let record = try pair.client.takeOutput()
        #expect(SSL_new(nil) == nil && ERR_peek_error() != 0)
        pair.server.feed(record, size: 10)
        #expect(String(buffer: pair.server.received) == "data" && pair.server.errors.isEmpty)
    }

    @Test func aServerSendsNoSessionTickets() throws {
        let pair = try TLSPair(self.both, TestPKI())
        try pair.exchange()
        try #require(pair.client.nextVerification()).verdict.succeed(true)
        pair.server.feed(try pair.client.takeOutput())
        pair.server.send("data")
        // One record: 22 bytes beside the data.
        #expect(try pair.server.takeOutput().readableBytes == 26)
    }

    /// Otherwise an unverified client could fill the memory meanwhile.
    @Test func theSocketIsNotReadDuringVerification() throws {
        let pki = try TestPKI()
        let pair = try TLSPair(self.both, pki, presenting: pki.client.tls, asking: .optional)
        try pair.acceptServer()
        pair.server.channel.read()
        #expect(pair.server.reads == 0)
        try #require(pair.server.nextVerification()).verdict.succeed(true)
        #expect(pair.server.reads == 1)
    }

    @Test func dataBeforeADamagedRecordIsDelivered() throws {
        let pair = try TLSPair.connected(self.both)
        pair.client.send("data")
        var records = try pair.client.takeOutput()
        // The same record again has the wrong sequence number.
        records.writeImmutableBuffer(records)
        pair.server.onRead = { $0.writeAndFlush(NIOAny(ByteBuffer(string: "answer")), promise: nil) }
        pair.server.feed(records)
        #expect(String(buffer: pair.server.received) == "data")
        #expect(pair.server.errors.map(\.kind) == [.record] && pair.server.events.last == .inactive)
    }
}
