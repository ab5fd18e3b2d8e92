import NIOCore
import Testing
import TunnelWire

@testable import TunnelSession

/// Which data would be lost if a session ended.
@Suite struct EndingTests {
    /// A program may exit long before its last bytes are delivered.
    @Test func whatIsQueuedOrNotAcknowledgedIsOwed() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        try couple.pass(100)
        #expect(!couple.dialer.hasUnconfirmedData)
        couple.dialer.send(id, .zeros(Limits.initialCredit + 1_000))
        couple.dialer.finish(id)
        try couple.pass(100)
        #expect(couple.dialer.hasUnconfirmedData, "1000 bytes wait for credit")
        couple.acceptor.consumed(id, Limits.initialCredit)
        try couple.exchange()
        #expect(couple.dialer.hasUnconfirmedData, "everything is sent, and nobody has said that it is there")
        try couple.pass(100)
        #expect(!couple.dialer.hasUnconfirmedData)
    }

    /// There is no telling when the peer will reconnect.
    @Test func nothingIsOwedWithoutALink() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.dialer.send(id, .zeros(10))
        couple.dialer.detach(now: couple.now)
        #expect(!couple.dialer.hasUnconfirmedData)
    }

    @Test func aStreamIsCompleteOnceEachEndHasEverything() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        couple.acceptor.send(id, .zeros(1_000))
        couple.acceptor.finish(id)
        try couple.pass(100)
        #expect(couple.dialer.completeStreams().isEmpty, "the program may send more")
        couple.dialer.send(id, .zeros(10))
        couple.dialer.finish(id)
        try couple.exchange()
        #expect(couple.dialer.completeStreams().isEmpty, "the last bytes may be lost with the link")
        try couple.pass(100)
        #expect(couple.dialer.completeStreams() == [id] && couple.acceptor.completeStreams() == [id])
    }
}
