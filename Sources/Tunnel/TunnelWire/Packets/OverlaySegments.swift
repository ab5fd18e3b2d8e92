/// The layout of a packet that holds several TCP segments inside VXLAN or Geneve. Offsets count from the outer IP header.
///
/// The kernel describes it in a longer `virtio_net_hdr`. On the wire, the usual 10 bytes suffice: the UDP header always follows the
/// fixed part of the outer header, and `hdr_len`, otherwise only a hint, is the offset of the inner IP header.
struct OverlaySegments {
    /// From the UDP header alone to beyond the longest Geneve options. Each segment repeats all headers.
    private static let encapsulationLengths: ClosedRange<Int> = 8...300
    private static let longestInnerHeader: Int = 128

    private let offload: OffloadHeader
    private let outer: IPHeader
    private let udp: UDPHeader
    private let inner: IPHeader
    private let tcp: TCPHeader

    private var udpOffset: Int { self.outer.headerLength }
    private var innerOffset: Int { self.offload.headerLength }
    private var tcpOffset: Int { self.offload.checksumStart }
    /// The length of all headers.
    var headers: Int { self.tcpOffset + self.tcp.headerLength }
    var segmentSize: Int { self.offload.segmentSize }

    /// Nil unless every offset and length agrees with the headers.
    /// - Parameter ip: a packet whose outer header says UDP.
    init?(_ offload: OffloadHeader, _ ip: UnsafeRawBufferPointer) {
        guard offload.flags.subtracting(.tunnelChecksum) == .needsChecksum, offload.checksumOffset == TCPHeader.checksumOffset,
            (Limits.smallestSegment..<0xffff).contains(offload.segmentSize), offload.headerLength.isMultiple(of: 2),
            let outer = IPHeader(ip), outer.isPlain,
            Self.encapsulationLengths.contains(offload.headerLength - outer.headerLength),
            let udp = UDPHeader(ip, at: outer.headerLength), let inner = IPHeader(ip, at: offload.headerLength),
            let tcp = TCPHeader(ip, at: offload.checksumStart)
        else { return nil }
        self.offload = offload
        self.outer = outer
        self.udp = udp
        self.inner = inner
        self.tcp = tcp
        guard offload.segmentation == .overlay(isOuterIPv6: outer.isIPv6, isInnerIPv6: inner.isIPv6),
            udp.totalLength == outer.payloadLength, inner.totalLength == ip.count - self.innerOffset, inner.carries(.tcp),
            inner.headerLength <= Self.longestInnerHeader, self.tcpOffset == self.innerOffset + inner.headerLength,
            self.headers < ip.count
        else { return nil }
    }

    /// Corrects the copied headers of one segment. Its TCP checksum stays pending, as when the kernel segments.
    func finish(_ payload: UnsafeMutableRawBufferPointer, index: Int, isLast: Bool) {
        OffloadHeader(.none, size: 0, checksumStart: self.tcpOffset, checksumOffset: TCPHeader.checksumOffset).write(to: payload)
        let ip = UnsafeMutableRawBufferPointer(rebasing: payload[OffloadHeader.length...])
        func rewrite(_ original: IPHeader, at offset: Int) -> IPHeader {
            let header: IPHeader = original.resized(to: ip.count - offset, step: index)
            header.write(to: ip, at: offset)
            return header
        }
        let outer = rewrite(self.outer, at: 0)
        let inner = rewrite(self.inner, at: self.innerOffset)

        self.tcp.part(at: index * self.segmentSize, isLast: isLast, in: inner).write(to: ip, at: self.tcpOffset)

        var udp = UDPHeader(from: self.udp.sourcePort, to: self.udp.destinationPort, totalLength: outer.payloadLength)
        udp.write(to: ip, at: self.udpOffset)
        guard self.offload.flags.contains(.tunnelChecksum) else { return }
        udp.checksum = outer.udpChecksum(headers: .init(rebasing: ip[self.udpOffset..<self.tcpOffset]), aroundTCPIn: inner)
        udp.write(to: ip, at: self.udpOffset)
    }
}
