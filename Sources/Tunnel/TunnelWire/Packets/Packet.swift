import NIOCore

/// The payload of PACKET: an ``OffloadHeader``, and an IP packet of the node network.
///
/// That is what a TUN device with offloads reads and writes. A TCP packet can hold many segments and lack its checksum, and the
/// receiving kernel does that work only if the packet leaves its machine.
package struct Packet: Sendable, Equatable {
    package let payload: ByteBuffer
    package let source: PacketAddress
    package let destination: PacketAddress
    /// The same for all packets of a connection in one direction. An overlay's source port tells its inner connections apart.
    /// FLOW_MOVE names it, so its definition is part of the protocol.
    package let flow: UInt32
    private let segmentation: OffloadHeader.Segmentation
    /// Whether it is for the other worker's daemon, and not for its device. See `PairSignal`.
    package let isSignal: Bool

    /// Nil for IPv4 options and IPv6 routing headers, and for offloads that could change what a filter has seen.
    package init?(_ payload: ByteBuffer) {
        guard payload.readableBytes <= Limits.framePayload, let fields = payload.withUnsafeReadableBytes(Self.parse) else {
            return nil
        }
        let (addresses, flow, segmentation, isSignal) = fields
        self.source = addresses.source
        self.destination = addresses.destination
        self.flow = flow
        self.segmentation = segmentation
        self.isSignal = isSignal
        self.payload = payload
    }

    package var isIPv6: Bool { if case .ipv6 = self.source { true } else { false } }

    /// Whether it holds several TCP segments inside a UDP overlay. See `OverlaySegments`.
    package var hasOverlaySegments: Bool { self.segmentation.isOverlay }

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

    private static func parse(
        _ bytes: UnsafeRawBufferPointer
    ) -> ((source: PacketAddress, destination: PacketAddress), flow: UInt32, OffloadHeader.Segmentation, isSignal: Bool)? {
        guard let offload = OffloadHeader(bytes) else { return nil }
        let ip = UnsafeRawBufferPointer(rebasing: bytes[OffloadHeader.length...])
        guard let header = IPHeader(ip), header.isIPv6 || header.isPlain, header.totalLength == ip.count,
            Self.isSafe(offload, for: header, ip)
        else { return nil }
        // IPIP has no ports, and the same outer addresses for all pods of two Nodes.
        let inner: IPHeader? = header.carries(.ipip) ? IPv4Header(ip, at: header.headerLength).map(IPHeader.ipv4) : nil
        let flow: UInt32 = Self.flow(of: inner ?? header, in: ip, at: inner == nil ? 0 : header.headerLength)
        return (header.addresses, flow, offload.segmentation, header.transport == .pairSignal)
    }

    private static func flow(of header: IPHeader, in ip: UnsafeRawBufferPointer, at offset: Int) -> UInt32 {
        // TCP has its ports where UDP has.
        let hasPorts: Bool = header.carries(.tcp) || header.carries(.udp)
        let transport: UDPHeader? = hasPorts ? UDPHeader(ip, at: offset + header.headerLength) : nil
        return Self.flow(of: header, ports: transport.map { UInt32($0.sourcePort) << 16 | UInt32($0.destinationPort) } ?? 0)
    }

    static func flow(of header: IPHeader, ports: UInt32) -> UInt32 {
        let (source, destination): (PacketAddress, PacketAddress) = header.addresses
        let addresses: UInt64 = UInt64(source.digest) << 32 | UInt64(destination.digest)
        // The fragments of one IPv6 datagram need not agree on it.
        let number: UInt8 = header.isIPv6 && header.isFragment ? IPProtocol.fragment.number : header.transport.number
        let key: UInt64 = addresses &* 0x9E37_79B9_7F4A_7C15 ^ (UInt64(ports) << 8 | UInt64(number))
        return UInt32(truncatingIfNeeded: (key &* 0xBF58_476D_1CE4_E5B9) >> 32)
    }

    /// The kernel writes a pending checksum where the header says, and only after the source and the ports have been checked.
    private static func isSafe(_ offload: OffloadHeader, for header: IPHeader, _ ip: UnsafeRawBufferPointer) -> Bool {
        let isWhole: Bool = offload.segmentation == .none
        guard offload.needsChecksum else { return isWhole }
        guard !header.isFragment, offload.checksumStart + offload.checksumOffset + 2 <= ip.count else { return false }
        let depth: Int = offload.checksumStart - header.headerLength
        switch header.transport {
        case .tcp:
            let isSegmentable: Bool =
                offload.segmentation == .tcp(isIPv6: header.isIPv6) && offload.segmentSize >= Limits.smallestSegment
            return depth == 0 && offload.checksumOffset == TCPHeader.checksumOffset && (isWhole || isSegmentable)
        case .udp where offload.segmentation.isOverlay: return OverlaySegments(offload, ip) != nil
        // Further in, it is the checksum of an overlay's inner packet.
        case .udp:
            let isOwnChecksum: Bool = depth == 0 && offload.checksumOffset == UDPHeader.checksumOffset
            return isWhole && (isOwnChecksum || depth >= UDPHeader.length)
        case .ipip: return isWhole && depth >= IPv4Header.length
        default: return false
        }
    }
}

extension Packet {
    /// Calls `body` with one packet for each of an overlay's segments, or else with this one.
    package func forEachSegment(_ body: (Packet) -> Void) {
        guard self.hasOverlaySegments, let layout = self.withParts(OverlaySegments.init) else {
            body(self)
            return
        }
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
