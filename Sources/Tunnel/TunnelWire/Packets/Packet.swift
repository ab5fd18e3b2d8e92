import NIOCore

/// An IPv4 address as a number, because it is compared for every packet.
package typealias NodeAddress = UInt32

/// The payload of PACKET: an ``OffloadHeader``, and an IPv4 packet of the node network.
///
/// That is what a TUN device with offloads reads and writes. A TCP packet can hold many segments and lack its checksum, and the
/// receiving kernel does that work only if the packet leaves its machine.
package struct Packet: Sendable, Equatable {
    package let payload: ByteBuffer
    package let source: NodeAddress
    package let destination: NodeAddress
    /// The same for all packets of a connection in one direction. An overlay's source port tells its inner connections apart.
    /// FLOW_MOVE names it, so its definition is part of the protocol.
    package let flow: UInt32
    /// Whether it holds several TCP segments inside a UDP overlay, which not every receiver takes. See `OverlaySegments`.
    package let hasOverlaySegments: Bool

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

    /// Calls `body` with the two parts of the payload.
    package func withParts<Result>(_ body: (OffloadHeader, _ ip: UnsafeRawBufferPointer) -> Result) -> Result {
        self.payload.withUnsafeReadableBytes {
            body(OffloadHeader($0) ?? OffloadHeader(), UnsafeRawBufferPointer(rebasing: $0[OffloadHeader.length...]))
        }
    }

    /// Whether its innermost header is TCP's, and only acknowledges. The pending checksum locates that header in any overlay.
    package var isBareAcknowledgement: Bool {
        self.withParts { offload, ip in
            guard offload.needsChecksum, offload.checksumOffset == TCPHeader.checksumOffset,
                let tcp = TCPHeader(ip, at: offload.checksumStart)
            else { return false }
            return offload.checksumStart + tcp.headerLength == ip.count && tcp.flags.isDisjoint(with: [.syn, .fin, .rst])
        }
    }

    private static func parse(_ bytes: UnsafeRawBufferPointer) -> (NodeAddress, NodeAddress, UInt32, Bool)? {
        guard let offload = OffloadHeader(bytes) else { return nil }
        let ip = UnsafeRawBufferPointer(rebasing: bytes[OffloadHeader.length...])
        guard let header = IPv4Header(ip), header.headerLength == IPv4Header.length, header.totalLength == ip.count,
            Self.isSafe(offload, for: header, ip)
        else { return nil }
        // IPIP has no ports, and the same outer addresses for all pods of two Nodes.
        let inner: IPv4Header? = header.transport == .ipip && !header.isFragment ? IPv4Header(ip, at: IPv4Header.length) : nil
        let flow: UInt32 = Self.flow(of: inner ?? header, in: ip, at: inner == nil ? 0 : IPv4Header.length)
        return (header.source, header.destination, flow, offload.segmentation == .overlay)
    }

    private static func flow(of header: IPv4Header, in ip: UnsafeRawBufferPointer, at offset: Int) -> UInt32 {
        let hasPorts: Bool = !header.isFragment && (header.transport == .tcp || header.transport == .udp)
        // TCP has its ports where UDP has.
        let transport: UDPHeader? = hasPorts ? UDPHeader(ip, at: offset + header.headerLength) : nil
        let ports: UInt64 = transport.map { UInt64($0.sourcePort) << 16 | UInt64($0.destinationPort) } ?? 0
        let addresses: UInt64 = UInt64(header.source) << 32 | UInt64(header.destination)
        let key: UInt64 = addresses &* 0x9E37_79B9_7F4A_7C15 ^ (ports << 8 | UInt64(header.transport.number))
        return UInt32(truncatingIfNeeded: (key &* 0xBF58_476D_1CE4_E5B9) >> 32)
    }

    /// The kernel writes a pending checksum where the header says, and only after the source and the ports have been checked.
    private static func isSafe(_ offload: OffloadHeader, for header: IPv4Header, _ ip: UnsafeRawBufferPointer) -> Bool {
        let isWhole: Bool = offload.segmentation == .none
        guard offload.needsChecksum else { return isWhole }
        guard !header.isFragment, offload.checksumStart + offload.checksumOffset + 2 <= ip.count else { return false }
        let depth: Int = offload.checksumStart - IPv4Header.length
        switch header.transport {
        case .tcp:
            let isSegmentable: Bool = offload.segmentation == .tcp && offload.segmentSize >= Limits.smallestSegment
            return depth == 0 && offload.checksumOffset == TCPHeader.checksumOffset && (isWhole || isSegmentable)
        case .udp where offload.segmentation == .overlay: return OverlaySegments(offload, ip) != nil
        // Further in, it is the checksum of an overlay's inner packet.
        case .udp:
            return isWhole && (depth == 0 && offload.checksumOffset == UDPHeader.checksumOffset || depth >= UDPHeader.length)
        case .ipip: return isWhole && depth >= IPv4Header.length
        default: return false
        }
    }
}

extension Packet {
    /// Calls `body` with one packet for each of an overlay's segments, or else with this one.
    package func forEachSegment(_ body: (Packet) -> Void) {
        guard self.hasOverlaySegments, let layout = self.withParts(OverlaySegments.init) else { return body(self) }
        self.payload.withUnsafeReadableBytes { bytes in
            let headers: Int = OffloadHeader.length + layout.headers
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
