import NIOCore
import TunnelWire

/// ICMP echo (RFC 792 and RFC 4443). The mark is its identifier and sequence number.
extension Packet {
    private static let echoLength: Int = 8

    /// The types of its messages.
    private static func echoTypes(isIPv6: Bool) -> (request: UInt8, reply: UInt8) { isIPv6 ? (128, 129) : (8, 0) }

    /// Nil for addresses of different families.
    package static func echoRequest(from source: PacketAddress, to destination: PacketAddress, mark: UInt32) -> Packet? {
        let transport: IPProtocol = if case .ipv6 = source { .icmpv6 } else { .icmp }
        guard let header = IPHeader(transport, from: source, to: destination, payloadLength: Self.echoLength) else { return nil }
        let type: UInt8 = Self.echoTypes(isIPv6: header.isIPv6).request
        var sum: InternetChecksum = header.isIPv6 ? header.pseudoHeader : InternetChecksum()
        sum.add(Int(type) << 8 + Int(mark))
        var payload = ByteBuffer(repeating: 0, count: OffloadHeader.length + header.headerLength)
        payload.writeMultipleIntegers(type, UInt8(0), sum.complete, mark)
        payload.withUnsafeMutableReadableBytes { header.write(to: $0, at: OffloadHeader.length) }
        return Packet(payload)
    }

    /// Nil unless it is an echo reply.
    package var echoReplyMark: UInt32? {
        guard let header = self.withParts({ _, ip in IPHeader(ip) }), header.carries(header.isIPv6 ? .icmpv6 : .icmp),
            header.payloadLength == Self.echoLength
        else { return nil }
        var icmp: ByteBuffer = self.payload
        icmp.moveReaderIndex(forwardBy: OffloadHeader.length + header.headerLength)
        guard let (type, _, _, mark) = icmp.readMultipleIntegers(as: (UInt8, UInt8, UInt16, UInt32).self) else { return nil }
        return type == Self.echoTypes(isIPv6: header.isIPv6).reply ? mark : nil
    }
}
