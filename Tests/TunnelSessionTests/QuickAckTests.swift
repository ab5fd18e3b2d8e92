import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct QuickAckTests {
    /// A peer running 0.1.0 sends no more bulk data until the ACK arrives.
    @Test func aReceiverAcknowledgesSoonerForAWhile() throws {
        var couple = try Couple()
        let id = try couple.openStream()
        try couple.acceptor.take(Peer.data(id, 20_000))
        #expect(couple.acceptor.labels() == [])
        try couple.acceptor.take(LinkFrames.quickAck)
        #expect(couple.acceptor.labels() == ["ACK"])
        try couple.acceptor.take(Peer.data(id, 20_000), now: .ms(99))
        #expect(couple.acceptor.labels(now: .ms(99)) == ["ACK"])
        try couple.acceptor.take(Peer.data(id, 20_000), now: .ms(100))
        #expect(couple.acceptor.labels(now: .ms(100)) == [])
    }
}
