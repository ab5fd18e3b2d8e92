import NIOCore

/// An IPv4 address as a number, because it is compared for every packet.
package typealias NodeAddress = UInt32

/// The payload of PACKET: a little-endian `virtio_net_hdr`, and an IPv4 packet of the node network.
///
/// That is what a TUN device with offloads reads and writes. A TCP packet can hold many segments and lack its checksum, and the
/// receiving kernel does that work only if the packet leaves its machine.
package struct Packet: Sendable, Equatable {
    package private(set) var payload: ByteBuffer
    package let source: NodeAddress
    package let destination: NodeAddress
    /// The same for all packets of a connection in one direction. An overlay's source port tells its inner connections apart.
    package let flow: UInt32

    package static let offloadHeaderLength = 10

    private static let (ipip, tcp, udp): (UInt8, UInt8, UInt8) = (4, 6, 17)
    private static let ipHeaderLength = 20
    /// Smaller segments would let one frame become thousands of packets.
    private static let smallestSegment = 64

    /// Nil for anything but IPv4 without options, and for offloads that could change what a filter has seen.
    package init?(_ payload: ByteBuffer) {
        guard payload.readableBytes <= Limits.framePayload, let fields = payload.withUnsafeReadableBytes(Self.parse) else {
            return nil
        }
        (self.source, self.destination, self.flow) = fields
        self.payload = payload
    }

    /// A copy, so that a queue does not pin the larger buffer that the packet was read into.
    package func frame() -> ByteBuffer {
        var frame = ByteBufferAllocator().buffer(capacity: Limits.frameHeader + self.payload.readableBytes)
        frame.writeInteger(FrameHeader(stream: 0, type: .packet, length: self.payload.readableBytes).packed)
        frame.writeImmutableBuffer(self.payload)
        return frame
    }

    /// With storage of its own.
    package func detached() -> Packet {
        var packet = self
        packet.payload = self.payload.copied()
        return packet
    }

    private static func parse(_ bytes: UnsafeRawBufferPointer) -> (NodeAddress, NodeAddress, UInt32)? {
        guard bytes.count >= Self.offloadHeaderLength + Self.ipHeaderLength else { return nil }
        let ip = UnsafeRawBufferPointer(rebasing: bytes[Self.offloadHeaderLength...])
        let word = { (offset: Int) in ip.loadUnaligned(fromByteOffset: offset, as: UInt32.self).bigEndian }
        guard ip[0] == 0x45, Int(word(0) & 0xffff) == ip.count else { return nil }
        let (transport, isFragment) = (ip[9], word(4) & 0x3fff != 0)
        guard Self.hasSafeOffloads(bytes, transport: isFragment ? nil : transport, length: ip.count) else { return nil }
        let hasPorts = !isFragment && (transport == Self.tcp || transport == Self.udp) && ip.count >= Self.ipHeaderLength + 4
        let (source, destination, ports) = (word(12), word(16), hasPorts ? word(Self.ipHeaderLength) : 0)
        let key = (UInt64(source) << 32 | UInt64(destination)) &* 0x9E37_79B9_7F4A_7C15 ^ (UInt64(ports) << 8 | UInt64(transport))
        return (source, destination, UInt32(truncatingIfNeeded: (key &* 0xBF58_476D_1CE4_E5B9) >> 32))
    }

    /// The kernel writes a pending checksum where the header says, and only after the source and the ports have been checked.
    /// - Parameter transport: nil for a fragment.
    private static func hasSafeOffloads(_ header: UnsafeRawBufferPointer, transport: UInt8?, length: Int) -> Bool {
        let field = { (offset: Int) in Int(header.loadUnaligned(fromByteOffset: offset, as: UInt16.self).littleEndian) }
        let (needsChecksum, segmentation, start, offset) = (header[0] & 1 != 0, header[1], field(6), field(8))
        guard needsChecksum else { return segmentation == 0 }
        guard start + offset + 2 <= length else { return false }
        switch transport {
        case Self.tcp:
            let isSegmentable = segmentation == 1 && field(4) >= Self.smallestSegment
            return start == Self.ipHeaderLength && offset == 16 && (segmentation == 0 || isSegmentable)
        // Further in, it is the checksum of an overlay's inner packet.
        case Self.udp:
            return segmentation == 0 && (start == Self.ipHeaderLength && offset == 6 || start >= Self.ipHeaderLength + 8)
        case Self.ipip: return segmentation == 0 && start >= 2 * Self.ipHeaderLength
        default: return false
        }
    }
}
