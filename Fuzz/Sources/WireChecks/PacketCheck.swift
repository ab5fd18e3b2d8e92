import NIOCore
import TunnelWire

package enum PacketCheck {
    /// The input is the payload of PACKET. Most mutations would fail at the length, so it is also tried with that repaired.
    package static func run(_ input: [UInt8]) -> String? {
        var repaired = input
        let length = input.count - OffloadHeader.length
        if (4...0xffff).contains(length) { (repaired[12], repaired[13]) = (UInt8(length >> 8), UInt8(length & 0xff)) }
        return Self.check(input) ?? Self.check(repaired)
    }

    private static func check(_ bytes: [UInt8]) -> String? {
        guard let packet = Packet(ByteBuffer(bytes: bytes)) else { return nil }
        let ip = Array(bytes.dropFirst(OffloadHeader.length))
        let number = { (range: Range<Int>) in ip[range].reduce(UInt32(0)) { $0 << 8 | UInt32($1) } }
        guard ip[0] == 0x45, number(2..<4) == ip.count else { return "the kernel would read other headers" }
        guard packet.source == number(12..<16), packet.destination == number(16..<20) else { return "wrong addresses" }
        if bytes[0] & 1 != 0 {
            let checksum = Int(bytes[6]) + Int(bytes[8]) + (Int(bytes[7]) + Int(bytes[9])) << 8
            guard checksum >= 24, checksum + 2 <= ip.count else { return "the checksum would overwrite an address or a port" }
        }
        var frame = packet.frame()
        frame.moveReaderIndex(forwardBy: Limits.frameHeader)
        guard Packet(frame) == packet else { return "it changes on its way" }
        return packet.hasOverlaySegments ? Self.checkSegments(of: packet, bytes) : nil
    }

    private static func checkSegments(of packet: Packet, _ bytes: [UInt8]) -> String? {
        let tcp: Int = OffloadHeader.length + Int(bytes[6]) + Int(bytes[7]) << 8
        let headers: Int = tcp + 4 * Int(bytes[tcp + 12] >> 4)
        var data: [UInt8] = []
        var problem: String?
        packet.forEachSegment { segment in
            let own = [UInt8](segment.payload.readableBytesView)
            data += own[headers...]
            if segment.hasOverlaySegments || own[22..<34] != bytes[22..<34] { problem = "a segment has other addresses or ports" }
            problem = problem ?? Self.check(own)
        }
        return problem ?? (data[...] == bytes[headers...] ? nil : "the segments have other data")
    }
}
