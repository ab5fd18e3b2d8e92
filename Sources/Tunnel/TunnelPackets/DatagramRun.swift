import NIOCore
import TunnelWire

/// Consecutive UDP datagrams of one flow, which Linux 6.2 and later take in one write (UDP segmentation offload).
///
/// The kernel then routes and filters them once, and an overlay's device merges the TCP segments inside. One by one, the writes take
/// two thirds of a daemon's time.
struct DatagramRun {
    /// Offsets in a PACKET's payload.
    private static let ip: Int = Packet.offloadHeaderLength
    private static let udp: Int = ip + 20
    private static let data: Int = udp + 8
    /// UDP_MAX_SEGMENTS of the oldest such kernel.
    private static let mostDatagrams: Int = 64
    /// VIRTIO_NET_HDR_GSO_UDP_L4.
    private static let segmentationType: UInt8 = 5

    /// All have the same length, except that the last may be shorter.
    let packets: ArraySlice<Packet>
    private let length: Int

    /// Nil unless the first two or more can be joined.
    init?(startOf packets: ArraySlice<Packet>) {
        guard packets.count > 1, let first = packets.first?.payload, first.withUnsafeReadableBytes(Self.isJoinable) else {
            return nil
        }
        var length: Int = first.readableBytes
        var count: Int = 1
        for packet in packets.prefix(Self.mostDatagrams).dropFirst() {
            let next: ByteBuffer = packet.payload
            guard length + next.readableBytes - Self.data <= Limits.framePayload,
                first.withUnsafeReadableBytes({ first in next.withUnsafeReadableBytes { Self.continues($0, first) } })
            else { break }
            length += next.readableBytes - Self.data
            count += 1
            if next.readableBytes < first.readableBytes { break }
        }
        guard count > 1 else { return nil }
        self.packets = packets.prefix(count)
        self.length = length
    }

    /// The kernel computes new UDP checksums, so one that is already complete would no longer reveal damage.
    private static func isJoinable(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let short = { (offset: Int) in Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt16.self).bigEndian) }
        guard bytes.count > Self.data, bytes[1] == 0, bytes[Self.ip + 9] == IPv4.udp else { return false }
        guard short(Self.ip + 6) & 0x3fff == 0, short(Self.udp + 4) == bytes.count - Self.udp else { return false }
        return bytes[0] & 1 != 0 || short(Self.udp + 6) == 0
    }

    /// Compares the type of service, the flags and TTL, and the addresses and ports.
    private static func continues(_ next: UnsafeRawBufferPointer, _ first: UnsafeRawBufferPointer) -> Bool {
        let same = { (range: Range<Int>) in range.allSatisfy { next[Self.ip + $0] == first[Self.ip + $0] } }
        return next.count <= first.count && Self.isJoinable(next) && same(1..<2) && same(6..<9) && same(12..<24)
    }

    /// Calls `body` with a `virtio_net_hdr`, the first datagram's headers, and the data of all.
    func withJoined<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeTemporaryAllocation(byteCount: self.length, alignment: 2) { joined in
            var end: Int = 0
            for packet in self.packets {
                packet.payload.withUnsafeReadableBytes { bytes in
                    let part = UnsafeRawBufferPointer(rebasing: bytes[(end == 0 ? 0 : Self.data)...])
                    UnsafeMutableRawBufferPointer(rebasing: joined[end...]).copyMemory(from: part)
                    end += part.count
                    Self.finishInnerChecksum(of: bytes, in: .init(rebasing: joined[(end - bytes.count)..<end]))
                }
            }
            self.finishHeaders(joined)
            return body(UnsafeRawBufferPointer(joined))
        }
    }

    /// Only one checksum can be pending, and that will be UDP's.
    private static func finishInnerChecksum(of bytes: UnsafeRawBufferPointer, in copy: UnsafeMutableRawBufferPointer) {
        let field = { (offset: Int) in Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt16.self).littleEndian) }
        let start: Int = Self.ip + field(6)
        guard bytes[0] & 1 != 0, start >= Self.data else { return }
        let sum: UInt16 = IPv4.sum(.init(rebasing: bytes[start...]))
        copy.storeBytes(of: (sum == .max ? sum : ~sum).bigEndian, toByteOffset: start + field(8), as: UInt16.self)
    }

    private func finishHeaders(_ joined: UnsafeMutableRawBufferPointer) {
        let store = { (offset: Int, value: UInt16) in joined.storeBytes(of: value, toByteOffset: offset, as: UInt16.self) }
        joined[0] = 1
        joined[1] = Self.segmentationType
        // hdr_len, gso_size, csum_start and csum_offset.
        store(2, UInt16(Self.data - Self.ip).littleEndian)
        store(4, UInt16(self.packets[self.packets.startIndex].payload.readableBytes - Self.data).littleEndian)
        store(6, UInt16(Self.udp - Self.ip).littleEndian)
        store(8, UInt16(6).littleEndian)
        store(Self.ip + 2, UInt16(self.length - Self.ip).bigEndian)
        store(Self.ip + 10, 0)
        store(Self.ip + 10, ~IPv4.sum(.init(rebasing: joined[Self.ip..<Self.udp])).bigEndian)
        let udpLength: Int = self.length - Self.udp
        let addresses = UnsafeRawBufferPointer(rebasing: joined[(Self.ip + 12)..<Self.udp])
        store(Self.udp + 4, UInt16(udpLength).bigEndian)
        store(Self.udp + 6, IPv4.sum(addresses, plus: Int(IPv4.udp) + udpLength).bigEndian)
    }
}
