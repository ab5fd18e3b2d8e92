import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

extension Packet {
    static func udp(length: Int, port: UInt16 = 1, destination: UInt32 = 2) -> Packet {
        var payload = ByteBuffer.zeros(OffloadHeader.length)
        payload.writeMultipleIntegers(0x4500_0000 + UInt32(length), UInt32(0), UInt32(0x4011_0000), UInt32(1), destination, port)
        payload.writeRepeatingByte(0, count: length - 22)
        guard let packet = Packet(payload) else { preconditionFailure("no packet has the length \(length)") }
        return packet
    }
}

@Suite struct PacketTests {
    @Test func aPacketArrivesAndIsNeverReplayed() throws {
        var couple = try Couple()
        couple.dialer.sendPacket(.udp(length: 100), now: .start)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["packet 110"])
        couple.dialer.sendPacket(.udp(length: 200), now: .start)
        #expect(couple.dialer.labels() == ["PACKET"])
        try couple.resume()
        try couple.exchange()
        #expect(couple.acceptorEvents.isEmpty)
    }

    @Test func packetsAloneNeedNoAnswer() throws {
        var session = try Session.attached(.acceptor)
        func needsAnswer(after bytes: ByteBuffer) throws -> Bool {
            session.feed(bytes, now: .start)
            while try session.nextEvent(now: .start) != nil {}
            return session.takeWhetherInputNeedsAnswer()
        }
        let packet = Packet.udp(length: 100).frame()
        var ping = ByteBuffer()
        LinkFrames.write(.ping, 1, into: &ping)
        let report = PathReport(locator: nil).frame()
        let inputs = [ByteBuffer(), packet, ping, packet, try #require(report.getSlice(at: 0, length: report.readableBytes - 1))]
        #expect(try inputs.map(needsAnswer) == [true, false, true, false, true])
    }

    @Test func aFloodLosesItsOwnPacketsAndDelaysNoOtherFlow() throws {
        var session = try Session.attached(.dialer) { $0.packetQueue = 100_000 }
        for _ in 0..<1_000 { session.sendPacket(.udp(length: 1_400), now: .start) }
        session.sendPacket(.udp(length: 60, port: 2), now: .start)
        #expect(session.heldBytes <= 100_000)
        let sent = session.frames().map(\.readableBytes)
        #expect(sent.first == Packet.udp(length: 60).frame().readableBytes)
        #expect(session.takePacketDrops() == [.queueFull: 1_001 - sent.count])
    }

    @Test func aBatchArrivesInOrderAndOvertakesNothing() throws {
        var couple = try Couple()
        let pool = BufferPool()
        let taken = [100, 200].map { couple.dialer.batchPacket(.udp(length: $0), now: .start, pool: pool) }
        #expect(taken == [true, true])
        couple.dialer.sendPacket(.udp(length: 300), now: .start)
        let hasOvertaken = couple.dialer.batchPacket(.udp(length: 400), now: .start, pool: pool)
        #expect(!hasOvertaken)
        try couple.exchange()
        #expect(couple.acceptorEvents == ["packet 110", "packet 210", "packet 310"])
    }

    @Test func aBatchDelaysOthersNoLongerThanOneFrame() throws {
        var session = try Session.attached(.dialer)
        session.longestFrame = 4_000
        let taken = (0..<3).map { _ in session.batchPacket(.udp(length: 1_400), now: .start, pool: BufferPool()) }
        #expect(taken == [true, true, false])
    }

    @Test func lowMemoryShortensTheQueue() throws {
        var session = try Session.attached(.dialer)
        for _ in 0..<1_000 { session.sendPacket(.udp(length: 1_400), isMemoryLow: true, now: .start) }
        #expect(session.heldBytes <= 160 << 10)
    }

    @Test func packetsWaitBrieflyForALink() throws {
        var session = try Session.attached(.dialer)
        session.detach(now: .start)
        for time in [0, 1_000] { session.sendPacket(.udp(length: 100), now: .ms(time)) }
        #expect(session.packetFitness(now: .ms(1_000)) == .unlinked)
        try session.attach(peerReceived: 0, now: .ms(1_500))
        #expect(session.labels(now: .ms(1_500)) == ["PING", "PACKET"])
        #expect(session.takePacketDrops() == [.stale: 1])
    }

    @Test func aPathIsSilentFromAnOverduePingUntilItIsHeardAgain() throws {
        var session = try Session.attached(.dialer)
        session.sendPacket(.udp(length: 100), now: .ms(300))
        #expect(session.labels(now: .ms(300)) == ["PING", "PACKET"])
        #expect(session.packetFitness(now: .ms(500)) == .ready)
        #expect(session.packetFitness(now: .ms(550)) == .silent)
        try session.take(Packet.udp(length: 100).frame(), now: .ms(600))
        #expect(session.packetFitness(now: .ms(600)) == .ready)
    }

    @Test func aMalformedPacketIsCountedAndEndsNothing() throws {
        var (session, frame) = (try Session.attached(.acceptor), Packet.udp(length: 100).frame())
        frame.setInteger(UInt8(0x60), at: Limits.frameHeader + OffloadHeader.length)
        #expect(try session.take(frame, Packet.udp(length: 50).frame()) == ["packet 60"])
        #expect(session.takePacketDrops() == [.malformed: 1])
    }

    @Test func packetsThatALinkLostDoNotFillTheNextOne() throws {
        var session = try Session.attached(.dialer) { $0.isLowLatency = true }
        for _ in 0..<200 { session.sendPacket(.udp(length: 1_400), now: .start) }
        for _ in 0..<2 {
            // The initial limit of 128 KiB.
            #expect((90...99).contains(session.labels().count { $0 == "PACKET" }))
            session.detach(now: .start)
            try session.attach(peerReceived: 0, now: .start)
        }
    }

    @Test func aPongConfirmsOnlyWhatWentBeforeItsPing() {
        var tally = DeliveryTally()
        let marks = (1...3).map { _ in
            tally.add(10)
            return tally.cover(at: 7)
        }
        tally.pongReceived(mark: marks[1])
        #expect((tally.sent, tally.confirmed) == (30, 20))
    }

    @Test func theBestPathIsReadyThenDirectThenNotDraining() {
        func path(_ fitness: PacketPath.Fitness, isDirect: Bool = false, isDraining: Bool = false) -> PacketPath {
            PacketPath(fitness, isDirect: isDirect, isDraining: isDraining, id: 1, for: .udp(length: 30))
        }
        let best = [
            path(.ready, isDirect: true, isDraining: true), path(.ready), path(.ready, isDraining: true),
            path(.silent, isDirect: true), path(.unlinked, isDirect: true),
        ]
        #expect(zip(best, best.dropFirst()).allSatisfy { $0 < $1 })
        #expect(best.map(\.isReady) == [true, true, true, false, false])
    }

    @Test func nodesSpreadButNotTheirFlowsAndOnlyThoseOfALostPathMove() {
        func choices(_ ids: [Int], port: UInt16 = 1) -> [Int?] {
            (1...300).map { (destination: UInt32) in
                let packet = Packet.udp(length: 30, port: port, destination: destination)
                let paths = ids.map { ($0, PacketPath(.ready, isDirect: false, isDraining: false, id: $0 << 8, for: packet)) }
                return paths.min { $0.1 < $1.1 }?.0
            }
        }
        let (before, after) = (choices([1, 2, 3]), choices([1, 3]))
        #expect((1...3).allSatisfy { id in before.count { $0 == id } > 70 })
        #expect(choices([1, 2, 3], port: 2) == before)
        #expect(zip(before, after).allSatisfy { $0 == 2 || $0 == $1 })
    }
}
