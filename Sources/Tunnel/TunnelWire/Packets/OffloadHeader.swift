/// `virtio_net_hdr`, little-endian: the work on a packet that is still to be done. Offsets count from the IP header.
package struct OffloadHeader: Equatable {
    package struct Flags: OptionSet, Sendable {
        /// The checksum at `checksumStart + checksumOffset` is pending.
        package static let needsChecksum = Flags(rawValue: 1)
        /// The overlay's UDP header has a checksum too.
        package static let tunnelChecksum = Flags(rawValue: 8)

        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }
    }

    /// `gso_type`.
    package struct Segmentation: Equatable, Sendable {
        package static let none = Segmentation(code: 0)
        package static let udp = Segmentation(code: 5)

        fileprivate let code: UInt8

        package static func tcp(isIPv6: Bool) -> Segmentation { Segmentation(code: isIPv6 ? 4 : 1) }

        /// TCP inside a UDP overlay; see ``OverlaySegments``.
        package static func overlay(isOuterIPv6: Bool = false, isInnerIPv6: Bool = false) -> Segmentation {
            Segmentation(code: (isOuterIPv6 ? 0x40 : 0x20) | Self.tcp(isIPv6: isInnerIPv6).code)
        }

        var isOverlay: Bool { self.code & 0x60 != 0 }
        /// What remains without the overlay.
        var unwrapped: Segmentation { Segmentation(code: self.code & ~0x60) }
        fileprivate var outerHeaderLength: Int { self.code & 0x40 == 0 ? IPv4Header.length : IPv6Header.length }
    }

    package static let length: Int = 10

    package var flags: Flags = []
    package var segmentation: Segmentation = .none
    /// `hdr_len`, which the kernel takes as a hint.
    package var headerLength: Int = 0
    package var segmentSize: Int = 0
    package var checksumStart: Int = 0
    package var checksumOffset: Int = 0

    /// Makes the header of a packet that needs no work.
    package init() {}

    package init(_ segmentation: Segmentation, size: Int, checksumStart: Int, checksumOffset: Int) {
        self.flags = .needsChecksum
        self.segmentation = segmentation
        self.segmentSize = size
        self.checksumStart = checksumStart
        self.checksumOffset = checksumOffset
    }

    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard var fields = FieldCursor(bytes, at: 0, length: Self.length) else { return nil }
        self.flags = Flags(rawValue: fields.read())
        self.segmentation = Segmentation(code: fields.read())
        self.headerLength = Int(fields.read(UInt16.self).byteSwapped)
        self.segmentSize = Int(fields.read(UInt16.self).byteSwapped)
        self.checksumStart = Int(fields.read(UInt16.self).byteSwapped)
        self.checksumOffset = Int(fields.read(UInt16.self).byteSwapped)
    }

    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int = 0) {
        var fields = FieldCursor(writing: bytes, at: offset, length: Self.length)
        fields.write(self.flags.rawValue)
        fields.write(self.segmentation.code)
        fields.write(UInt16(self.headerLength).byteSwapped)
        fields.write(UInt16(self.segmentSize).byteSwapped)
        fields.write(UInt16(self.checksumStart).byteSwapped)
        fields.write(UInt16(self.checksumOffset).byteSwapped)
    }

    package var needsChecksum: Bool { self.flags.contains(.needsChecksum) }
}

/// `virtio_net_hdr_v1_hash_tunnel`, which a TUN device uses from Linux 6.17 to describe ``OverlaySegments``.
package struct TunnelOffloadHeader {
    package static let length: Int = 24
    /// `num_buffers` and the hash, which a TUN device ignores, lie between the two parts.
    private static let offsetsStart: Int = 20

    package var basic: OffloadHeader
    package var outerTransportOffset: Int = 0
    package var innerNetworkOffset: Int = 0

    /// Converts the header of a PACKET.
    package init(onWire header: OffloadHeader) {
        self.basic = header
        guard header.segmentation.isOverlay else { return }
        self.outerTransportOffset = header.segmentation.outerHeaderLength
        self.innerNetworkOffset = self.basic.headerLength
        self.basic.headerLength = 0
    }

    package var onWire: OffloadHeader {
        var header: OffloadHeader = self.basic
        if header.segmentation.isOverlay { header.headerLength = self.innerNetworkOffset }
        return header
    }

    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard let basic = OffloadHeader(bytes), var fields = FieldCursor(bytes, at: Self.offsetsStart, length: 4) else {
            return nil
        }
        self.basic = basic
        self.outerTransportOffset = Int(fields.read(UInt16.self).byteSwapped)
        self.innerNetworkOffset = Int(fields.read(UInt16.self).byteSwapped)
    }

    package func write(to bytes: UnsafeMutableRawBufferPointer) {
        UnsafeMutableRawBufferPointer(rebasing: bytes[..<Self.length]).initializeMemory(as: UInt8.self, repeating: 0)
        self.basic.write(to: bytes)
        var fields = FieldCursor(writing: bytes, at: Self.offsetsStart, length: 4)
        fields.write(UInt16(self.outerTransportOffset).byteSwapped)
        fields.write(UInt16(self.innerNetworkOffset).byteSwapped)
    }
}
