import NIOCore
import Testing
import TunnelWire

@testable import TunnelPackets

@Suite struct DatagramRunTests {
    private func segments(dataLength: Int = 2_501) throws -> [Packet] {
        var segments: [Packet] = []
        let packet = try #require(Packet(ByteBuffer(bytes: overlaySample(dataLength: dataLength))))
        packet.forEachSegment { segments.append($0) }
        return segments
    }

    private func count(_ packets: [Packet]) -> Int? { DatagramRun(startOf: packets[...])?.packets.count }

    @Test func itEndsWithAShorterDatagramOrAtTheKernelsLimits() throws {
        let segments = try self.segments()
        #expect(self.count(segments + segments) == 3)
        #expect(self.count(segments.reversed()) == nil)
        #expect(self.count(Array(repeating: segments[2], count: 100)) == 64)
        #expect(self.count(Array(repeating: segments[0], count: 100)) == 61)
    }

    /// A complete checksum; another type of service, TTL, source, destination or port; and a wrong length.
    @Test(arguments: [0, 11, 18, 25, 29, 31, 33, 35]) func nothingPassesUnderAnothersHeader(offset: Int) throws {
        let first = try self.segments()[0]
        var bytes = Array(first.payload.readableBytesView)
        bytes[offset] ^= 1
        let other = try #require(Packet(ByteBuffer(bytes: bytes)))
        #expect(self.count([first, other]) == nil)
    }

    @Test(arguments: 1_001...1_004) func innerChecksumsAreCompleted(dataLength: Int) throws {
        let segments = try self.segments(dataLength: dataLength)
        let run = try #require(DatagramRun(startOf: segments[...]))
        let joined = run.withJoined { Array($1) }
        for datagram in [joined[28..<1_090], joined[1_090...]] {
            // From the inner addresses on.
            var sum = 6 + datagram.dropFirst(42).count
            for (index, byte) in datagram.dropFirst(34).enumerated() { sum += Int(byte) << (index.isMultiple(of: 2) ? 8 : 0) }
            #expect(sum.isMultiple(of: 0xffff))
        }
    }
}
