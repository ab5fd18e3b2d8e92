/// The layout of a packet that holds several TCP segments inside VXLAN or Geneve. Offsets count from the outer IP header.
///
/// The kernel describes it in a longer `virtio_net_hdr`. On the wire, the usual 10 bytes suffice: the outer UDP header is always at
/// 20, and `hdr_len`, otherwise only a hint, is the offset of the inner IP header.
struct OverlaySegments {
    private static let udpOffset: Int = IPv4Header.length
    /// From right after the UDP header to beyond the longest Geneve options. Each segment repeats all that precedes it.
    private static let innerOffsets: ClosedRange<Int> = 28...320

    private let offload: OffloadHeader
    private let outer: IPv4Header
    private let udp: UDPHeader
    private let inner: IPv4Header
    private let tcp: TCPHeader

    private var innerOffset: Int { self.offload.headerLength }
    private var tcpOffset: Int { self.offload.checksumStart }
    /// The length of all headers.
    var headers: Int { self.tcpOffset + self.tcp.headerLength }
    var segmentSize: Int { self.offload.segmentSize }

    /// Nil unless every offset and length agrees with the headers.
    /// - Parameter ip: a packet whose outer header has no options and says UDP.
    init?(_ offload: OffloadHeader, _ ip: UnsafeRawBufferPointer) {
        guard offload.flags.subtracting(.tunnelChecksum) == .needsChecksum, offload.checksumOffset == TCPHeader.checksumOffset,
            (Limits.smallestSegment..<0xffff).contains(offload.segmentSize), Self.innerOffsets.contains(offload.headerLength),
            offload.headerLength.isMultiple(of: 2), let outer = IPv4Header(ip), let udp = UDPHeader(ip, at: Self.udpOffset),
            let inner = IPv4Header(ip, at: offload.headerLength), let tcp = TCPHeader(ip, at: offload.checksumStart)
        else { return nil }
        (self.offload, self.outer, self.udp, self.inner, self.tcp) = (offload, outer, udp, inner, tcp)
        guard udp.totalLength == outer.payloadLength, inner.totalLength == ip.count - self.innerOffset, inner.transport == .tcp,
            !inner.isFragment, self.tcpOffset == self.innerOffset + inner.headerLength, self.headers < ip.count
        else { return nil }
    }

    /// Corrects the copied headers of one segment. Its TCP checksum stays pending, as when the kernel segments.
    func finish(_ payload: UnsafeMutableRawBufferPointer, index: Int, isLast: Bool) {
        OffloadHeader(.none, size: 0, checksumStart: self.tcpOffset, checksumOffset: TCPHeader.checksumOffset).write(to: payload)
        let ip = UnsafeMutableRawBufferPointer(rebasing: payload[OffloadHeader.length...])
        func rewrite(_ original: IPv4Header, at offset: Int) -> IPv4Header {
            var header: IPv4Header = original
            header.totalLength = ip.count - offset
            header.identification &+= UInt16(index)
            header.write(to: ip, at: offset)
            return header
        }
        let (outer, inner) = (rewrite(self.outer, at: 0), rewrite(self.inner, at: self.innerOffset))

        var tcp: TCPHeader = self.tcp
        tcp.sequence &+= UInt32(index * self.segmentSize)
        if index > 0 { tcp.flags.remove(.cwr) }
        if !isLast { tcp.flags.subtract([.psh, .fin]) }
        tcp.checksum = inner.pseudoHeader.partial
        tcp.write(to: ip, at: self.tcpOffset)

        var udp = UDPHeader(from: self.udp.sourcePort, to: self.udp.destinationPort, totalLength: outer.payloadLength)
        udp.write(to: ip, at: Self.udpOffset)
        guard self.offload.flags.contains(.tunnelChecksum) else { return }
        // With its checksum, the TCP segment will add up to the complement of its pseudo-header, so its data need not be read.
        var sum: InternetChecksum = outer.pseudoHeader
        sum.add(.init(rebasing: ip[Self.udpOffset..<self.tcpOffset]))
        sum.add(Int(~tcp.checksum))
        udp.checksum = sum.completeNonzero
        udp.write(to: ip, at: Self.udpOffset)
    }
}
