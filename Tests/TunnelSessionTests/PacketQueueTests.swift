import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

/// A line of 250 bytes a millisecond, and a pod that sends a fifth more, each packet in a flow of its own.
@Suite struct PacketQueueTests {
    private static let configuration = SessionConfiguration()
    private static let (tcp, udp): (UInt8, UInt8) = (6, 17)

    private static func header(length: Int, from source: UInt32, _ transport: UInt8) -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(0x4500_0000 + UInt32(length), UInt32(0), UInt8(64), transport, UInt16(0), source, UInt32(2))
        return bytes
    }

    /// - Parameter pod: nil for the Node itself.
    private static func packet(length: Int, port: UInt16, pod: UInt32?, _ transport: UInt8) throws -> Packet {
        var payload = ByteBuffer.zeros(OffloadHeader.length)
        payload.writeImmutableBuffer(Self.header(length: length, from: 1, pod == nil ? transport : Self.udp))
        payload.writeMultipleIntegers(port, UInt16(8_472))
        if let pod {
            payload.writeRepeatingByte(0, count: 4 + 8 + 14)
            payload.writeImmutableBuffer(Self.header(length: length - 50, from: pod, transport))
        }
        payload.writeRepeatingByte(0, count: OffloadHeader.length + length - payload.readableBytes)
        return try #require(Packet(payload))
    }

    /// Returns how many of the victim's 100 large packets are sent in time.
    private func delivered(of victim: Packet, beside flood: (Int) throws -> Packet) throws -> Int {
        var (queue, credit, count) = (PacketQueue(), 0, 0)
        for time in 0..<12_000 {
            let now = Instant.ms(time)
            let isVictimsTurn = (1_000..<11_000).contains(time) && time.isMultiple(of: 100)
            for packet in [try flood(time)] + (isVictimsTurn ? [victim] : []) {
                let arrival = Self.configuration.arrival(of: packet.frame(), flow: packet.flow, now: now)
                _ = queue.append(arrival, from: PacketSender(packet), limit: 200_000)
            }
            credit = min(credit, 0) + 250
            let oldest = Self.configuration.oldestFresh(at: now)
            while credit > 0, let entry = queue.popFirst(oldest: oldest) {
                guard entry.since >= oldest else { continue }
                credit -= entry.frame.readableBytes
                if entry.flow == victim.flow, now - entry.since < .milliseconds(50) { count += 1 }
            }
        }
        return count
    }

    @Test(arguments: [(7, Self.udp), (5, Self.tcp), (nil, Self.tcp), (nil, Self.udp)] as [(UInt32?, UInt8)])
    func manyFlowsDelayNoOtherSender(pod: UInt32?, transport: UInt8) throws {
        let victim = try Self.packet(length: 1_400, port: 60_000, pod: pod, transport)
        #expect(try self.delivered(of: victim) { try Self.packet(length: 300, port: UInt16($0), pod: 5, Self.udp) } == 100)
    }

    @Test func forgedSourcesDoNotDelayTheNode() throws {
        let victim = try Self.packet(length: 1_400, port: 60_000, pod: nil, Self.tcp)
        #expect(
            try self.delivered(of: victim) { try Self.packet(length: 300, port: UInt16($0), pod: UInt32($0), Self.tcp) } == 100)
    }

    @Test func aFlowIsNotChargedForWhatHasExpired() {
        var queue = DatagramQueue()
        func add(_ bytes: Int, flow: StreamID, at time: Int) {
            queue.add(Self.configuration.arrival(of: .zeros(bytes), flow: flow, now: .ms(time)))
        }
        add(5_000, flow: 1, at: 0)
        add(200, flow: 2, at: 2_000)
        add(100, flow: 1, at: 2_000)
        #expect(queue.popFirst()?.frame.readableBytes == 100)
    }
}
