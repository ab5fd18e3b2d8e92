import Addresses
import Glibc
import TunnelWire

/// Writes unwrapped frames to the TAP device. It closes that when the last write has ended.
final class ShortcutWriter: Sendable {
    private let descriptor: CInt

    init(taking descriptor: CInt) { self.descriptor = descriptor }

    deinit { close(self.descriptor) }

    /// Returns whether the kernel has taken it.
    func write(_ arrival: VXLANPath.Arrival, of packet: Packet, label: MACAddress) -> Bool {
        var offload: OffloadHeader = arrival.frame.offload
        var ethernet: EthernetHeader = arrival.frame.ethernet
        // Without this hint, older kernels allocate one piece of memory for all of it.
        offload.headerLength = arrival.frame.headerLength
        ethernet.destination = ShortcutTable.deviceAddress
        ethernet.source = label
        return withUnsafeTemporaryAllocation(byteCount: OffloadHeader.length + EthernetHeader.length, alignment: 2) { headers in
            offload.write(to: headers)
            ethernet.write(to: headers, at: OffloadHeader.length)
            return packet.withParts { _, ip in
                let rest = UnsafeRawBufferPointer(rebasing: ip[(arrival.offset + EthernetHeader.length)...])
                return withUnsafeTemporaryAllocation(of: iovec.self, capacity: 2) { parts in
                    parts[0] = iovec(iov_base: headers.baseAddress, iov_len: headers.count)
                    parts[1] = iovec(iov_base: UnsafeMutableRawPointer(mutating: rest.baseAddress), iov_len: rest.count)
                    return writev(self.descriptor, parts.baseAddress, 2) >= 0
                }
            }
        }
    }
}
