import Addresses
import NIOCore
import Testing
import TunnelWire

@testable import TunnelPackets

@Suite struct ShortcutTableTests {
    private static let near = MACAddress(prefix: 0x0200, suffix: 1)
    private static let far = MACAddress(prefix: 0x0200, suffix: 2)
    private static let label = MACAddress(prefix: 0x0300, suffix: 7)
    /// Ethernet, IPv4 and TCP.
    private static let headers = 54

    private func table(
        isNear: Bool, isIPv6: Bool = false, port: UInt16 = 8_472, network: UInt32 = 1, mtu: Int? = nil
    )
        throws -> ShortcutTable
    {
        let texts = isIPv6 ? ["fd00::1", "fd00::2"] : ["198.19.0.1", "198.19.0.2"]
        let nodes = try (isNear ? texts : texts.reversed()).map { PacketAddress(try #require(IPAddress($0))) }
        var table = ShortcutTable()
        table.entries[.init(local: isNear ? Self.near : Self.far, remote: isNear ? Self.far : Self.near)] = .init(
            path: VXLANPath(from: nodes[0], to: nodes[1], port: port, network: network, mtu: mtu), label: Self.label)
        return table
    }

    private func sum(_ bytes: some Sequence<UInt8>) -> Int {
        bytes.enumerated().reduce(0) { $0 + Int($1.element) << ($1.offset.isMultiple(of: 2) ? 8 : 0) } % 0xffff
    }

    /// As the TAP device sends it, with its offload header. Without a `segmentSize`, its checksum is complete.
    private func frame(data: Int, segmentSize: Int?, flags: UInt8 = 0x19, port: UInt16 = 80) -> [UInt8] {
        var bytes = ByteBuffer(repeating: 0, count: OffloadHeader.length)
        bytes.writeBytes(Self.far.bytes + Self.near.bytes + [8, 0])
        for word: UInt32 in [0x4500_0028 + UInt32(data), 0x0007_4000, 0x4006_0000, 0x0AF4_0001, 0x0AF4_0002] {
            bytes.writeInteger(word)
        }
        for word: UInt32 in [0x8000_0000 | UInt32(port), 0xFFFF_FF00, 1, 0x5000_FFFF | UInt32(flags) << 16, 0] {
            bytes.writeInteger(word)
        }
        bytes.writeBytes((0..<data).map { UInt8($0 % 251) })
        var frame = Array(bytes.readableBytesView)
        let pseudoHeader = (self.sum(frame[36..<44]) + 6 + 20 + data) % 0xffff
        let checksum = segmentSize == nil ? 0xffff - (pseudoHeader + self.sum(frame[44...])) % 0xffff : pseudoHeader
        frame.replaceSubrange(60..<62, with: [UInt8(checksum >> 8), UInt8(checksum & 0xff)])
        guard let size = segmentSize else { return frame }
        let offload = OffloadHeader(
            data > size ? .tcp(isIPv6: false) : .none, size: data > size ? size : 0, checksumStart: 34, checksumOffset: 16)
        frame.withUnsafeMutableBytes { offload.write(to: $0) }
        return frame
    }

    private func wrap(_ frame: [UInt8], by table: ShortcutTable) -> [Packet] {
        var bytes = [UInt8](repeating: 0xEE, count: VXLANPath.headroom) + frame
        switch bytes.withUnsafeMutableBytes(ReadFormat.frames(table).convert) {
        case .inPlace(let start): return [Packet(ByteBuffer(bytes: bytes[start...]))].compactMap(\.self)
        case .copies(let copies): return copies.compactMap(Packet.init)
        case .malformed: return []
        }
    }

    /// The IP packets that a kernel would send, with all checksums finished.
    private func onTheWire(_ packets: [Packet]) -> [[UInt8]] {
        var segments: [[UInt8]] = []
        for packet in packets {
            packet.forEachSegment { segment in
                segment.withParts { offload, bytes in
                    var ip = Array(bytes)
                    if offload.needsChecksum {
                        let checksum = 0xffff - self.sum(ip[offload.checksumStart...])
                        let field = offload.checksumStart + offload.checksumOffset
                        ip.replaceSubrange(field..<field + 2, with: [UInt8(checksum >> 8), UInt8(checksum & 0xff)])
                    }
                    segments.append(ip)
                }
            }
        }
        return segments
    }

    @Test(
        arguments: [false, true],
        [(0, 1_000), (999, 1_000), (999, nil), (2_501, 1_000), (65_495, 1_364), (700, 48), (65_470, 32_735)] as [(Int, Int?)])
    func eachSegmentHasItsDataAndRightChecksums(isIPv6: Bool, sample: (data: Int, size: Int?)) throws {
        let frame = self.frame(data: sample.data, segmentSize: sample.size)
        let segments = self.onTheWire(self.wrap(frame, by: try self.table(isNear: true, isIPv6: isIPv6)))
        let udp = isIPv6 ? 40 : 20
        let inner = udp + 16
        try #require(!segments.isEmpty)
        #expect(Array(segments.map { $0[(inner + Self.headers)...] }.joined()) == Array(frame[(10 + Self.headers)...]))
        var sequence: UInt32 = 0xFFFF_FF00
        for (index, ip) in segments.enumerated() {
            let tcp = ip[(inner + 34)...]
            #expect(Array(ip[(udp + 2)..<(udp + 4)] + ip[(udp + 8)..<inner]) == [0x21, 0x18, 8, 0, 0, 0, 0, 0, 1, 0])
            #expect((self.sum(ip[(inner + 26)...]) + 6 + tcp.count) % 0xffff == 0)
            #expect(ByteBuffer(bytes: tcp).getInteger(at: 4) == sequence)
            #expect(ip[inner + 47] == (index == segments.count - 1 ? 0x19 : 0x10))
            #expect(isIPv6 ? (self.sum(ip[8...]) + 17 + ip.count - udp) % 0xffff == 0 : self.sum(ip[..<udp]) == 0)
            sequence &+= UInt32(tcp.count - 20)
        }
    }

    @Test(arguments: [false, true], [1_000, nil]) func theFarEndUnwrapsTheSameFrame(isIPv6: Bool, size: Int?) throws {
        let frame = self.frame(data: size == nil ? 500 : 2_501, segmentSize: size)
        let packet = try #require(self.wrap(frame, by: try self.table(isNear: true, isIPv6: isIPv6)).first)
        let (arrival, label) = try #require(try self.table(isNear: false, isIPv6: isIPv6).arrival(of: packet))
        #expect(label == Self.label)
        #expect(arrival.frame.offload == frame.withUnsafeBytes(OffloadHeader.init))
        #expect(packet.withParts { Array($1[arrival.offset...]) } == Array(frame[10...]))
    }

    @Test func whatTheDeviceWouldNotTakeIsLeftToTheKernel() throws {
        let near = try self.table(isNear: true)
        let packet = try #require(self.wrap(self.frame(data: 10, segmentSize: 1_000), by: near).first)
        let syn = try #require(self.wrap(self.frame(data: 0, segmentSize: 1_000, flags: 0x02), by: near).first)
        #expect(try self.table(isNear: false).arrival(of: syn) == nil)
        #expect(try self.table(isNear: false, port: 4_789).arrival(of: packet) == nil)
        #expect(try self.table(isNear: false, network: 2).arrival(of: packet) == nil)
        // Another sender, another receiver, and a kernel's source port.
        for (offset, byte): (Int, UInt8) in [(25, 9), (29, 9), (30, 0x80)] {
            var payload = packet.payload
            payload.setInteger(byte, at: payload.readerIndex + offset)
            #expect(try self.table(isNear: false).arrival(of: try #require(Packet(payload))) == nil)
        }
    }

    @Test func aConnectionIsOneFlowAndAnotherIsAnother() throws {
        let table = try self.table(isNear: true)
        let frames = [(10, 80), (5_000, 80), (10, 81)].map { self.frame(data: $0, segmentSize: 1_000, port: $1) }
        let flows = frames.flatMap { self.wrap($0, by: table) }.map(\.flow)
        #expect(flows[0] == flows[1] && flows[0] != flows[2])
    }

    @Test(arguments: [(5_000, 1_400), (1_400, 1_400), (1_400, nil)] as [(Int, Int?)])
    func noSegmentExceedsTheMTU(data: Int, size: Int?) throws {
        let table = try self.table(isNear: true, isIPv6: true, mtu: 1_280)
        let segments = self.onTheWire(self.wrap(self.frame(data: data, segmentSize: size), by: table))
        #expect(segments.first?.count == 1_280)
        #expect(segments.map { $0.count - 56 - Self.headers }.reduce(0, +) == data)
    }

    @Test func damageGetsNoNewChecksum() throws {
        var frame = self.frame(data: 1_400, segmentSize: nil)
        frame[500] ^= 1
        #expect(self.wrap(frame, by: try self.table(isNear: true, isIPv6: true, mtu: 1_280)).isEmpty)
    }

    @Test func aTruncatedFrameAndOneForAnUnknownNodeAreDropped() throws {
        let frame = self.frame(data: 30, segmentSize: 1_000)
        let table = try self.table(isNear: true)
        for length in 0..<frame.count { #expect(self.wrap(Array(frame.prefix(length)), by: table).isEmpty) }
        #expect(self.wrap(frame, by: try self.table(isNear: false)).isEmpty)
    }
}
