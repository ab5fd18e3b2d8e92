import Addresses
import NIOCore
import TunnelWire

package enum PacketCheck {
    /// The input is the payload of PACKET. Most mutations would fail at the length, so it is also tried with that repaired.
    package static func run(_ input: [UInt8]) -> String? {
        var repaired = input
        let length = input.count - OffloadHeader.length
        if (40...0xffff).contains(length), input[10] >> 4 == 6 {
            (repaired[14], repaired[15]) = (UInt8((length - 40) >> 8), UInt8((length - 40) & 0xff))
        } else if (4...0xffff).contains(length) {
            (repaired[12], repaired[13]) = (UInt8(length >> 8), UInt8(length & 0xff))
        }
        return Self.check(input) ?? Self.check(repaired)
    }

    /// Where the kernel would find the transport header; nil if it would follow a routing header, or read on in the next fragment.
    private static func transportOffset(inIPv6 ip: [UInt8]) -> Int? {
        var (next, offset): (UInt8, Int) = (ip[6], 40)
        while [0, 44, 60].contains(next) {
            guard offset + 8 <= ip.count else { return nil }
            if next == 44, ip[offset + 2] != 0 || ip[offset + 3] >> 3 != 0 { return offset + 8 }
            (next, offset) = (ip[offset], offset + (next == 44 ? 8 : 8 + 8 * Int(ip[offset + 1])))
        }
        return next == 43 || offset > ip.count ? nil : offset
    }

    private static func check(_ bytes: [UInt8]) -> String? {
        guard let packet = Packet(ByteBuffer(bytes: bytes)) else { return nil }
        let ip = Array(bytes.dropFirst(OffloadHeader.length))
        let number = { (offset: Int) in Int(ip[offset]) << 8 | Int(ip[offset + 1]) }
        guard packet.isIPv6 ? ip[0] >> 4 == 6 && number(4) + 40 == ip.count : ip[0] == 0x45 && number(2) == ip.count,
            let transport = packet.isIPv6 ? Self.transportOffset(inIPv6: ip) : 20
        else { return "the kernel would read other headers" }
        let addresses: [Range<Int>] = packet.isIPv6 ? [8..<24, 24..<40] : [12..<16, 16..<20]
        guard [packet.source, packet.destination] == addresses.map({ IPAddress(packed: ip[$0]).map(PacketAddress.init) }) else {
            return "wrong addresses"
        }
        if bytes[0] & 1 != 0 {
            let checksum = Int(bytes[6]) + Int(bytes[8]) + (Int(bytes[7]) + Int(bytes[9])) << 8
            guard checksum >= transport + 4, checksum + 2 <= ip.count else {
                return "the checksum would overwrite an address or a port"
            }
        }
        if let signal = PairSignal(packet), signal.packet(from: 1, to: 2).flatMap(PairSignal.init) != signal {
            return "a signal changes"
        }
        var frame = packet.frame()
        frame.moveReaderIndex(forwardBy: Limits.frameHeader)
        guard Packet(frame) == packet else { return "it changes on its way" }
        return packet.hasOverlaySegments ? Self.checkSegments(of: packet, bytes) : nil
    }

    private static func checkSegments(of packet: Packet, _ bytes: [UInt8]) -> String? {
        let tcp: Int = OffloadHeader.length + Int(bytes[6]) + Int(bytes[7]) << 8
        let headers: Int = tcp + 4 * Int(bytes[tcp + 12] >> 4)
        let addressesAndPorts: Range<Int> = packet.isIPv6 ? 18..<54 : 22..<34
        var data: [UInt8] = []
        var problem: String?
        packet.forEachSegment { segment in
            let own = [UInt8](segment.payload.readableBytesView)
            data += own[headers...]
            if segment.hasOverlaySegments || own[addressesAndPorts] != bytes[addressesAndPorts] {
                problem = "a segment has other addresses or ports"
            }
            problem = problem ?? Self.check(own)
        }
        return problem ?? (data[...] == bytes[headers...] ? nil : "the segments have other data")
    }
}
