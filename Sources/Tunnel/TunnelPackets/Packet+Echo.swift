import NIOCore
import TunnelWire

/// ICMP echo (RFC 792). The mark is its identifier and sequence number.
extension Packet {
    private static let icmpOffset: Int = Self.offloadHeaderLength + IPv4.headerLength
    private static let echoLength: Int = 8

    package static func echoRequest(from source: NodeAddress, to destination: NodeAddress, mark: UInt32) -> Packet? {
        var payload = ByteBuffer(repeating: 0, count: Self.offloadHeaderLength)
        payload.writeMultipleIntegers(UInt16(0x4500), UInt16(IPv4.headerLength + Self.echoLength), UInt32(0))
        payload.writeMultipleIntegers(UInt8(64), IPv4.icmp, UInt16(0), source, destination)
        payload.writeMultipleIntegers(UInt16(0x0800), UInt16(0), mark)
        for (start, end, field) in [(Self.offloadHeaderLength, Self.icmpOffset, 10), (Self.icmpOffset, payload.readableBytes, 2)]
        {
            let sum: UInt16 = payload.withUnsafeReadableBytes { IPv4.sum(.init(rebasing: $0[start..<end])) }
            payload.setInteger(~sum, at: start + field)
        }
        return Packet(payload)
    }

    /// Nil unless it is an echo reply.
    package var echoReplyMark: UInt32? {
        self.payload.withUnsafeReadableBytes { bytes in
            guard bytes.count == Self.icmpOffset + Self.echoLength, bytes[Self.offloadHeaderLength + 9] == IPv4.icmp,
                bytes[Self.icmpOffset] == 0
            else { return nil }
            return bytes.loadUnaligned(fromByteOffset: Self.icmpOffset + 4, as: UInt32.self).bigEndian
        }
    }
}
