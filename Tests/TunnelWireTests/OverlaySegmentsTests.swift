import NIOCore
import Testing
import TunnelWire

@Suite struct OverlaySegmentsTests {
    /// Their IP packets.
    private func segments(of sample: [UInt8]) throws -> [[UInt8]] {
        var segments: [[UInt8]] = []
        let packet = try #require(Packet(ByteBuffer(bytes: sample)))
        packet.forEachSegment { segments.append(Array($0.payload.readableBytesView.dropFirst(10))) }
        return segments
    }

    private func sum(_ bytes: ArraySlice<UInt8>, plus initial: Int = 0) -> Int {
        var sum = initial
        for (index, byte) in bytes.enumerated() { sum += Int(byte) << (index.isMultiple(of: 2) ? 8 : 0) }
        return sum % 0xffff
    }

    @Test func eachSegmentContinuesTheLast() throws {
        let segments = try self.segments(of: overlaySample())
        #expect(segments.map(\.count) == [1_090, 1_090, 591])
        #expect(Array(segments.map { $0[90...] }.joined()) == Array(overlaySample()[100...]))
        #expect(segments.map { Array($0[74..<78]) } == [hex("ffffff00"), hex("000002e8"), hex("000006d0")])
        #expect(segments.map { $0[83] } == hex("90 10 19"))
    }

    @Test(arguments: [1, 1_000, 2_501, 65_000]) func allChecksumsAreRightOnceTheKernelHasFinishedTCPs(length: Int) throws {
        for var ip in try self.segments(of: overlaySample(dataLength: length)) {
            let pending = 0xffff - self.sum(ip[70...])
            ip[86] = UInt8(pending >> 8)
            ip[87] = UInt8(pending & 0xff)
            let tcp = self.sum(ip[62...], plus: 6 + ip[70...].count)
            let udp = self.sum(ip[12...], plus: 17 + ip[20...].count)
            let sums: [Int] = [self.sum(ip[..<20]), udp, self.sum(ip[50..<70]), tcp]
            #expect(sums == [0, 0, 0, 0])
        }
    }

    @Test func anOverlayWithoutChecksumsGetsNone() throws {
        for ip in try self.segments(of: overlaySample(flags: 1)) { #expect(Array(ip[26..<28]) == hex("0000")) }
    }

    /// Flags, the offsets, the segment size; then the outer and the inner headers' protocols, fragments and lengths.
    private static let damages: [(Int, UInt8)] = [
        (0, 8), (0, 3), (1, 0x41), (2, 20), (2, 51), (3, 9), (6, 74), (7, 9), (8, 6), (5, 0),
        (19, 6), (16, 0x20), (35, 0), (60, 0x65), (60, 0x46), (63, 0), (66, 0x20), (69, 17), (92, 0x40), (92, 0xF0),
    ]

    @Test(arguments: damages) func headersThatDisagreeAreRefused(offset: Int, byte: UInt8) {
        var sample = overlaySample(dataLength: 40)
        sample[4] = 1
        #expect(Packet(ByteBuffer(bytes: sample)) != nil)
        sample[offset] = byte
        #expect(Packet(ByteBuffer(bytes: sample)) == nil)
    }
}
