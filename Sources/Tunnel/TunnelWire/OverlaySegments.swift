/// The layout of a packet that holds several TCP segments inside VXLAN or Geneve. Offsets count from the outer IP header.
///
/// The kernel describes it in a longer `virtio_net_hdr`. On the wire, the usual 10 bytes suffice: the outer UDP header is always at
/// 20, and `hdr_len`, otherwise only a hint, is the offset of the inner IP header.
package struct OverlaySegments {
    /// `gso_type`: TCPV4 inside UDP_TUNNEL_IPV4.
    package static let type: UInt8 = 0x21
    /// In `flags`: UDP_TUNNEL_CSUM.
    private static let outerChecksum: UInt8 = 8
    private static let udp: Int = 20
    /// From right after the UDP header to beyond the longest Geneve options. Each segment repeats all that precedes it.
    private static let innerOffsets: ClosedRange<Int> = 28...320

    private let innerIP: Int
    private let tcp: Int
    let headers: Int
    let segmentSize: Int
    private let hasOuterChecksum: Bool

    /// Nil unless every offset and length agrees with the headers.
    /// - Parameter payload: of a PACKET whose outer header is valid and says UDP.
    init?(_ payload: UnsafeRawBufferPointer) {
        let field = { (offset: Int) in Int(payload.loadUnaligned(fromByteOffset: offset, as: UInt16.self).littleEndian) }
        let ip = UnsafeRawBufferPointer(rebasing: payload[Limits.offloadHeader...])
        let short = { (offset: Int) in Int(ip.loadUnaligned(fromByteOffset: offset, as: UInt16.self).bigEndian) }
        let innerIP: Int = field(2)
        let tcp: Int = field(6)
        guard payload[0] & ~Self.outerChecksum == 1, field(8) == 16, (Limits.smallestSegment..<0xffff).contains(field(4)),
            Self.innerOffsets.contains(innerIP), innerIP.isMultiple(of: 2), tcp >= innerIP + IPv4.headerLength,
            tcp + 20 <= ip.count
        else { return nil }
        let headers: Int = tcp + 4 * Int(ip[tcp + 12] >> 4)
        guard short(Self.udp + 4) == ip.count - Self.udp, ip[innerIP] >> 4 == 4, tcp == innerIP + 4 * Int(ip[innerIP] & 15),
            short(innerIP + 2) == ip.count - innerIP, short(innerIP + 6) & 0x3fff == 0, ip[innerIP + 9] == IPv4.tcp,
            headers >= tcp + 20, headers < ip.count
        else { return nil }
        self.innerIP = innerIP
        self.tcp = tcp
        self.headers = headers
        self.segmentSize = field(4)
        self.hasOuterChecksum = payload[0] & Self.outerChecksum != 0
    }

    /// Corrects the copied headers of one segment. Its TCP checksum stays pending, as when the kernel segments.
    func finish(_ payload: UnsafeMutableRawBufferPointer, index: Int, isLast: Bool) {
        payload[0] = 1
        for offset in 1..<6 { payload[offset] = 0 }
        let ip = UnsafeMutableRawBufferPointer(rebasing: payload[Limits.offloadHeader...])
        for (start, end) in [(0, Self.udp), (self.innerIP, self.tcp)] {
            ip[short: start + 2] = ip.count - start
            ip[short: start + 4] += index
            ip[short: start + 10] = 0
            ip[short: start + 10] = ~ip.sum(start..<end)
        }
        let sequence: Int = (ip[short: self.tcp + 4] << 16 | ip[short: self.tcp + 6]) + index * self.segmentSize
        ip[short: self.tcp + 4] = sequence >> 16
        ip[short: self.tcp + 6] = sequence
        // CWR belongs to the first segment, and PSH and FIN to the last.
        if index > 0 { ip[self.tcp + 13] &= ~0x80 }
        if !isLast { ip[self.tcp + 13] &= ~0x09 }
        let pseudoHeader: Int = ip.sum(self.innerIP + 12..<self.innerIP + 20, plus: Int(IPv4.tcp) + ip.count - self.tcp)
        ip[short: self.tcp + 16] = pseudoHeader
        let udpLength: Int = ip.count - Self.udp
        ip[short: Self.udp + 4] = udpLength
        ip[short: Self.udp + 6] = 0
        guard self.hasOuterChecksum else { return }
        // With its checksum, the TCP segment will add up to the complement of its pseudo-header, so its data need not be read.
        let sum: Int = ip.sum(12..<self.tcp, plus: Int(IPv4.udp) + udpLength + (0xffff - pseudoHeader))
        ip[short: Self.udp + 6] = sum == 0xffff ? sum : ~sum
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Big-endian. Higher bits are cut off.
    fileprivate subscript(short offset: Int) -> Int {
        get { Int(self.loadUnaligned(fromByteOffset: offset, as: UInt16.self).bigEndian) }
        nonmutating set {
            self.storeBytes(of: UInt16(truncatingIfNeeded: newValue).bigEndian, toByteOffset: offset, as: UInt16.self)
        }
    }

    fileprivate func sum(_ range: Range<Int>, plus initial: Int = 0) -> Int {
        Int(IPv4.sum(.init(rebasing: self[range]), plus: initial))
    }
}
