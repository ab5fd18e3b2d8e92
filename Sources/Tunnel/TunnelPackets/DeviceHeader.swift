import TunnelWire

/// What precedes each packet on a TUN device.
package enum DeviceHeader: Sendable {
    /// An `OffloadHeader`, as in PACKET.
    case basic
    /// A `TunnelOffloadHeader`.
    case tunnel

    package var length: Int { self == .basic ? OffloadHeader.length : TunnelOffloadHeader.length }

    /// By how much it is longer than the header of PACKET.
    var excess: Int { self.length - OffloadHeader.length }

    /// Rewrites what the device has sent so that a PACKET's payload begins at `excess`.
    func convertToWire(_ bytes: UnsafeMutableRawBufferPointer) {
        if self == .tunnel { TunnelOffloadHeader(UnsafeRawBufferPointer(bytes))?.onWire.write(to: bytes, at: self.excess) }
    }
}
