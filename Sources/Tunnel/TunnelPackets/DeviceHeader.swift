import TunnelWire

/// What precedes each packet on a TUN device. The raw value is its length.
package enum DeviceHeader: Int, Sendable {
    /// `virtio_net_hdr`, as in PACKET.
    case basic = 10
    /// `virtio_net_hdr_v1_hash_tunnel`, which begins alike, and can describe `OverlaySegments`.
    case tunnel = 24

    /// The offsets of `hdr_len`, `outer_th_offset` and `inner_nh_offset`.
    private static let headerLength: Int = 2
    private static let outerTransport: Int = 20
    private static let innerNetwork: Int = 22

    /// By how much it is longer than the header of PACKET.
    var excess: Int { self.rawValue - Packet.offloadHeaderLength }

    /// Rewrites what the device has sent so that a PACKET's payload begins at `excess`.
    func convertToWire(_ bytes: UnsafeMutableRawBufferPointer) {
        guard self == .tunnel, bytes.count >= self.rawValue else { return }
        if bytes[1] == OverlaySegments.type {
            for byte in 0..<2 { bytes[Self.headerLength + byte] = bytes[Self.innerNetwork + byte] }
        }
        for byte in 0..<Packet.offloadHeaderLength { bytes[self.excess + byte] = bytes[byte] }
    }

    /// Fills in the header for a PACKET's payload.
    func convertFromWire(_ payload: UnsafeRawBufferPointer, into header: UnsafeMutableRawBufferPointer) {
        for byte in 0..<self.rawValue { header[byte] = byte < Packet.offloadHeaderLength ? payload[byte] : 0 }
        guard self == .tunnel, payload[1] == OverlaySegments.type else { return }
        header[Self.outerTransport] = 20
        for byte in 0..<2 { header[Self.innerNetwork + byte] = exchange(&header[Self.headerLength + byte], with: 0) }
    }
}
