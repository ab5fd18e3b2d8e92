import NIOCore

/// The headers of an Ethernet frame with one or more TCP segments. Offsets count from the frame's start.
package struct TCPFrame {
    /// About as many as a device's queue would take.
    private static let partLimit: Int = 512

    package private(set) var offload: OffloadHeader
    package let ethernet: EthernetHeader
    let ip: IPHeader
    private let tcp: TCPHeader

    var tcpOffset: Int { EthernetHeader.length + self.ip.headerLength }
    /// The length of all headers.
    package var headerLength: Int { self.tcpOffset + self.tcp.headerLength }
    var length: Int { EthernetHeader.length + self.ip.totalLength }
    var hasSegments: Bool { self.offload.segmentation != .none }
    var hasTinySegments: Bool { self.hasSegments && self.offload.segmentSize < Limits.smallestSegment }
    var opensConnection: Bool { self.tcp.flags.contains(.syn) }
    var flow: UInt32 { Packet.flow(of: self.ip, ports: self.tcp.ports) }
    /// A hash that differs between the frames of a connection.
    var digest: UInt16 { UInt16(truncatingIfNeeded: ((self.tcp.sequence ^ self.flow) &* 0x9E37_79B9) >> 16) }
    private var dataLength: Int { self.length - self.headerLength }

    /// Nil unless every offset and length agrees with the headers.
    package init?(_ offload: OffloadHeader, _ frame: UnsafeRawBufferPointer) {
        guard let ethernet = EthernetHeader(frame), let ip = IPHeader(frame, at: EthernetHeader.length),
            ip.isIPv6 == ethernet.isIPv6, ip.isPlain, ip.carries(.tcp),
            let tcp = TCPHeader(frame, at: EthernetHeader.length + ip.headerLength)
        else { return nil }
        self.offload = offload
        self.ethernet = ethernet
        self.ip = ip
        self.tcp = tcp
        let awaitsChecksum: Bool = offload.checksumStart == self.tcpOffset && offload.checksumOffset == TCPHeader.checksumOffset
        guard self.length == frame.count, self.dataLength >= 0, offload.needsChecksum ? awaitsChecksum : !self.hasSegments,
            !self.hasSegments || (offload.segmentation == .tcp(isIPv6: ip.isIPv6) && offload.segmentSize > 0)
        else { return nil }
    }

    /// Has the kernel cut the data so that no segment's frame is longer than the limit. Returns false for a damaged frame.
    mutating func limitSegments(to limit: Int, in frame: UnsafeMutableRawBufferPointer) -> Bool {
        let size: Int = limit - self.headerLength
        guard (self.hasSegments ? self.offload.segmentSize : self.dataLength) > size else { return true }
        if !self.offload.needsChecksum {
            // Each segment gets a new checksum, which would hide the damage.
            var sum: InternetChecksum = self.ip.pseudoHeader
            sum.add(.init(rebasing: frame[self.tcpOffset...]))
            guard sum.complete == 0 else { return false }
            var tcp: TCPHeader = self.tcp
            tcp.checksum = self.ip.pseudoHeader.partial
            tcp.write(to: frame, at: self.tcpOffset)
        }
        self.offload = self.offload(segmentSize: size)
        return true
    }

    /// Copies a frame of several segments into two, or into single segments if no PACKET may hold them together. Each copy follows
    /// `headroom` bytes and its `OffloadHeader`.
    package func parts(of frame: UnsafeRawBufferPointer, headroom: Int) -> [ByteBuffer] {
        let size: Int = self.offload.segmentSize
        guard self.hasSegments else { return [] }
        let half: Int = ((self.dataLength - 1) / size / 2 + 1) * size
        let step: Int = self.hasTinySegments ? size : half
        return stride(from: 0, to: self.dataLength, by: step).prefix(Self.partLimit).map { start in
            let data: Range<Int> = start..<min(start + step, self.dataLength)
            var copy = ByteBuffer(repeating: 0, count: headroom + OffloadHeader.length)
            copy.writeBytes(UnsafeRawBufferPointer(rebasing: frame[..<self.headerLength]))
            copy.writeBytes(
                UnsafeRawBufferPointer(rebasing: frame[self.headerLength...].dropFirst(data.lowerBound).prefix(data.count)))
            copy.withUnsafeMutableReadableBytes { self.finishPart(.init(rebasing: $0[headroom...]), data: data) }
            return copy
        }
    }

    private func finishPart(_ bytes: UnsafeMutableRawBufferPointer, data: Range<Int>) {
        let size: Int = self.offload.segmentSize
        let frame = UnsafeMutableRawBufferPointer(rebasing: bytes[OffloadHeader.length...])
        let ip: IPHeader = self.ip.resized(to: frame.count - EthernetHeader.length, step: data.lowerBound / size)
        self.offload(segmentSize: data.count > size ? size : nil).write(to: bytes)
        ip.write(to: frame, at: EthernetHeader.length)
        self.tcp.part(at: data.lowerBound, isLast: data.upperBound == self.dataLength, in: ip).write(
            to: frame, at: self.tcpOffset)
    }

    private func offload(segmentSize: Int?) -> OffloadHeader {
        OffloadHeader(
            segmentSize == nil ? .none : .tcp(isIPv6: self.ip.isIPv6), size: segmentSize ?? 0, checksumStart: self.tcpOffset,
            checksumOffset: TCPHeader.checksumOffset)
    }
}
