import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct SessionLaneTests {
    @Test func anEndFollowsThePacketsOfItsFlowThroughTheFairQueue() throws {
        var couple = try Couple()
        for length in [1_400, 1_300] { couple.dialer.sendPacket(.udp(length: length), now: .start) }
        couple.dialer.send(FlowMove(.end, flow: Packet.udp(length: 100).flow, serial: 7), now: .start)
        couple.dialer.sendPacket(.udp(length: 100, port: 2), now: .start)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["packet 110", "packet 1410", "packet 1310", "end 7"])
    }

    @Test func packetsAreSettledOnlyOnceTheyCannotBeInTheQueue() throws {
        var couple = try Couple()
        couple.now = .ms(5_000)
        couple.dialer.probe()
        try couple.exchange()
        #expect(couple.dialer.packetsSettled() == .ms(4_000))
    }

    @Test func theMainLinkRepaysWhatTheLaneHasSentBeyondTheBandwidthLimit() throws {
        var session = try Session.attached(.acceptor) { $0.bandwidth = 100_000 }
        #expect(session.laneConfiguration.bandwidth == 0)
        for _ in 0..<2 { session.sentOnLane(.udp(length: 50_000), now: .start) }
        session.sendPacket(.udp(length: 100), now: .start)
        #expect(!session.labels(now: .ms(300)).contains("PACKET"))
        #expect(session.labels(now: .ms(400)).contains("PACKET"))
    }

    @Test func whatArrivesOnTheLaneCountsAgainstTheBandwidthLimit() throws {
        var session = try Session.attached(.acceptor) { $0.bandwidth = 100_000 }
        let admitted = (0..<3).map { _ in session.admitsFromLane(.udp(length: 50_000), now: .start) }
        #expect(admitted == [true, true, false])
        #expect(try session.take(Packet.udp(length: 100).frame()).isEmpty)
    }
}
