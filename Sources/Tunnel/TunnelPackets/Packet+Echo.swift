import NIOCore
import TunnelWire

/// ICMP echo (RFC 792). The mark is its identifier and sequence number.
extension Packet {
    private static let echoRequestType: UInt8 = 8
    private static let echoReplyType: UInt8 = 0
    private static let echoLength: Int = IPv4Header.length + 8

    package static func echoRequest(from source: NodeAddress, to destination: NodeAddress, mark: UInt32) -> Packet? {
        var sum = InternetChecksum()
        sum.add(Int(Self.echoRequestType) << 8 + Int(mark))
        var payload = ByteBuffer(repeating: 0, count: OffloadHeader.length + IPv4Header.length)
        payload.writeMultipleIntegers(Self.echoRequestType, UInt8(0), sum.complete, mark)
        payload.withUnsafeMutableReadableBytes {
            IPv4Header(.icmp, from: source, to: destination, totalLength: Self.echoLength).write(to: $0, at: OffloadHeader.length)
        }
        return Packet(payload)
    }

    /// Nil unless it is an echo reply.
    package var echoReplyMark: UInt32? {
        guard self.withParts({ _, ip in ip.count == Self.echoLength && IPv4Header(ip)?.transport == .icmp }) else { return nil }
        var icmp: ByteBuffer = self.payload
        icmp.moveReaderIndex(forwardBy: OffloadHeader.length + IPv4Header.length)
        guard let (type, _, _, mark) = icmp.readMultipleIntegers(as: (UInt8, UInt8, UInt16, UInt32).self) else { return nil }
        return type == Self.echoReplyType ? mark : nil
    }
}
