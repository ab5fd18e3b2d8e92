import NIOCore

/// An IPv4 address as a number, because it is compared for every packet.
package typealias NodeAddress = UInt32

/// The payload of PACKET: a little-endian `virtio_net_hdr`, and an IPv4 packet of the node network.
///
/// That is what a TUN device with offloads reads and writes. A TCP packet can hold many segments and lack its checksum, and the
/// receiving kernel does that work only if the packet leaves its machine.
package struct Packet: Sendable, Equatable {
    package let payload: ByteBuffer
    package let source: NodeAddress
    package let destination: NodeAddress
    /// The same for all packets of a connection in one direction. An overlay's source port tells its inner connections apart.
    package let flow: UInt32
    /// Whether it holds several TCP segments inside a UDP overlay, which not every receiver takes. See `OverlaySegments`.
    package let hasOverlaySegments: Bool

    package static let offloadHeaderLength: Int = Limits.offloadHeader

    /// Nil for anything but IPv4 without options, and for offloads that could change what a filter has seen.
    package init?(_ payload: ByteBuffer) {
        guard payload.readableBytes <= Limits.framePayload, let fields = payload.withUnsafeReadableBytes(Self.parse) else {
            return nil
        }
        (self.source, self.destination, self.flow, self.hasOverlaySegments) = fields
        self.payload = payload
    }

    package var frameLength: Int { Limits.frameHeader + self.payload.readableBytes }

    package func writeFrame(into buffer: inout ByteBuffer) {
        buffer.writeInteger(FrameHeader(stream: 0, type: .packet, length: self.payload.readableBytes).packed)
        _ = self.payload.withUnsafeReadableBytes { buffer.writeBytes($0) }
    }

    /// A copy, so that a queue does not pin the larger buffer that the packet was read into.
    package func frame(in buffer: consuming ByteBuffer = ByteBuffer()) -> ByteBuffer {
        buffer.reserveCapacity(self.frameLength)
        self.writeFrame(into: &buffer)
        return buffer
    }

    private static func parse(_ bytes: UnsafeRawBufferPointer) -> (NodeAddress, NodeAddress, UInt32, Bool)? {
        guard bytes.count >= Self.offloadHeaderLength + IPv4.headerLength else { return nil }
        let ip = UnsafeRawBufferPointer(rebasing: bytes[Self.offloadHeaderLength...])
        let word = { (offset: Int) in ip.loadUnaligned(fromByteOffset: offset, as: UInt32.self).bigEndian }
        guard ip[0] == 0x45, Int(word(0) & 0xffff) == ip.count else { return nil }
        let (transport, isFragment) = (ip[9], word(4) & 0x3fff != 0)
        guard Self.hasSafeOffloads(bytes, transport: isFragment ? nil : transport, length: ip.count) else { return nil }
        // IPIP has no ports, and the same outer addresses for all pods of two Nodes.
        let isIPIP: Bool = transport == IPv4.ipip && !isFragment && ip.count >= 2 * IPv4.headerLength
        let flow: UInt32 = Self.flow(of: isIPIP ? UnsafeRawBufferPointer(rebasing: ip[IPv4.headerLength...]) : ip)
        return (word(12), word(16), flow, bytes[1] == OverlaySegments.type)
    }

    private static func flow(of ip: UnsafeRawBufferPointer) -> UInt32 {
        let word = { (offset: Int) in UInt64(ip.loadUnaligned(fromByteOffset: offset, as: UInt32.self).bigEndian) }
        let hasPorts: Bool =
            ip[0] == 0x45 && word(4) & 0x3fff == 0 && (ip[9] == IPv4.tcp || ip[9] == IPv4.udp)
            && ip.count >= IPv4.headerLength + 4
        let addresses: UInt64 = word(12) << 32 | word(16)
        let ports: UInt64 = hasPorts ? word(IPv4.headerLength) : 0
        let key: UInt64 = addresses &* 0x9E37_79B9_7F4A_7C15 ^ (ports << 8 | UInt64(ip[9]))
        return UInt32(truncatingIfNeeded: (key &* 0xBF58_476D_1CE4_E5B9) >> 32)
    }

    /// The kernel writes a pending checksum where the header says, and only after the source and the ports have been checked.
    /// - Parameter transport: nil for a fragment.
    private static func hasSafeOffloads(_ header: UnsafeRawBufferPointer, transport: UInt8?, length: Int) -> Bool {
        let field = { (offset: Int) in Int(header.loadUnaligned(fromByteOffset: offset, as: UInt16.self).littleEndian) }
        let (needsChecksum, segmentation, start, offset) = (header[0] & 1 != 0, header[1], field(6), field(8))
        guard needsChecksum else { return segmentation == 0 }
        guard start + offset + 2 <= length else { return false }
        switch transport {
        case IPv4.tcp:
            let isSegmentable = segmentation == 1 && field(4) >= Limits.smallestSegment
            return start == IPv4.headerLength && offset == 16 && (segmentation == 0 || isSegmentable)
        case IPv4.udp where segmentation == OverlaySegments.type: return OverlaySegments(header) != nil
        // Further in, it is the checksum of an overlay's inner packet.
        case IPv4.udp:
            return segmentation == 0 && (start == IPv4.headerLength && offset == 6 || start >= IPv4.headerLength + 8)
        case IPv4.ipip: return segmentation == 0 && start >= 2 * IPv4.headerLength
        default: return false
        }
    }
}

extension Packet {
    /// Calls `body` with one packet for each of an overlay's segments, or else with this one.
    package func forEachSegment(_ body: (Packet) -> Void) {
        self.payload.withUnsafeReadableBytes { bytes in
            guard self.hasOverlaySegments, let layout = OverlaySegments(bytes) else { return body(self) }
            let headers: Int = Self.offloadHeaderLength + layout.headers
            var segment: ByteBuffer = ByteBufferAllocator().buffer(capacity: headers + layout.segmentSize)
            for (index, start) in stride(from: headers, to: bytes.count, by: layout.segmentSize).enumerated() {
                let end: Int = min(start + layout.segmentSize, bytes.count)
                segment.clear()
                segment.writeBytes(UnsafeRawBufferPointer(rebasing: bytes[..<headers]))
                segment.writeBytes(UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
                segment.withUnsafeMutableReadableBytes { layout.finish($0, index: index, isLast: end == bytes.count) }
                if let packet = Packet(segment) { body(packet) }
            }
        }
    }
}
