/// Who a packet is from, for sharing a link: an address and a transport protocol, inside the CNI's overlay if there is one.
package struct PacketSender: Equatable, Sendable {
    /// False for the traffic of a Node itself, such as its kubelet's.
    package let isPod: Bool
    /// A hash, so that forged addresses make only so many senders.
    package let bucket: UInt8

    /// VXLAN's header, and the fixed part of Geneve's.
    private static let overlayHeaderLength: Int = 8
    /// The protocol type by which Geneve announces Ethernet (RFC 8926).
    private static let geneveEthernet: [UInt8] = [0x65, 0x58]

    package init(_ packet: Packet) {
        let (header, isPod): (IPHeader?, Bool) = packet.withParts { _, ip in
            let outer: IPHeader? = IPHeader(ip)
            let inner: IPHeader? = outer.flatMap { Self.innerHeader(of: $0, in: ip) }
            return (inner ?? outer, inner != nil)
        }
        let key: UInt64 = header.map { UInt64($0.addresses.source.digest) << 8 | UInt64($0.transport.number) } ?? 0
        self.isPod = isPod
        self.bucket = UInt8((key &* 0x9E37_79B9_7F4A_7C15) >> 56)
    }

    /// An overlay is known by its layout, because its port can be any.
    private static func innerHeader(of outer: IPHeader, in ip: UnsafeRawBufferPointer) -> IPHeader? {
        var offset: Int = outer.headerLength
        if outer.carries(.udp) {
            offset += UDPHeader.length
            guard ip.count > offset + Self.overlayHeaderLength else { return nil }
            let isGeneve: Bool = ip[(offset + 2)...].starts(with: Self.geneveEthernet)
            let options: Int = isGeneve ? 4 * Int(ip[offset] & 0x3F) : 0
            offset += Self.overlayHeaderLength + options + EthernetHeader.length
        } else if !outer.carries(.ipip) {
            return nil
        }
        return IPHeader(ip, at: offset).flatMap { $0.totalLength == ip.count - offset ? $0 : nil }
    }
}
