import Addresses
import NIOCore
import TunnelWire

/// The Nodes with which pods' TCP takes the shortcut, and what the CNI's VXLAN devices know of them.
///
///     pod → netfilter → flannel.1 → tc → TAP device → daemon ══ link ══ daemon → TAP device → tc → flannel.1 → netfilter → pod
///
/// Before Linux 6.17 a TUN device cannot pass an overlay's segments whole, and Calico has the kernel cut them before it wraps
/// them. On the shortcut they stay together. The link carries the same VXLAN packets either way, so each end decides alone.
package struct ShortcutTable: Sendable, Equatable {
    package struct Ends: Hashable, Sendable {
        package let local: MACAddress
        package let remote: MACAddress

        package init(local: MACAddress, remote: MACAddress) {
            self.local = local
            self.remote = remote
        }
    }

    package struct Entry: Sendable, Equatable {
        package let path: VXLANPath
        /// The source that an unwrapped frame gets. It tells the kernel the overlay's device, and the sender's rights.
        package let label: MACAddress

        package init(path: VXLANPath, label: MACAddress) {
            self.path = path
            self.label = label
        }
    }

    /// The TAP device's own. The kernel would take a frame for any other address for another machine's.
    package static let deviceAddress = MACAddress(prefix: 0x0267, suffix: 0x6F74_756E)

    package var entries: [Ends: Entry] = [:]

    package init() {}

    /// Makes a PACKET's payload of a frame that the TAP device has sent. Nil unless it is TCP for a Node of the table.
    /// - Parameter bytes: `VXLANPath.headroom`, an `OffloadHeader` and the frame.
    func wrap(_ bytes: UnsafeMutableRawBufferPointer) -> VXLANPath.Wrapping? {
        guard let (frame, _) = Self.frame(in: UnsafeRawBufferPointer(bytes)) else { return nil }
        return self.entries[Ends(local: frame.ethernet.source, remote: frame.ethernet.destination)]?.path.wrap(frame, in: bytes)
    }

    /// For a frame that no PACKET can hold. A Node's receive offload can make one too long.
    func wrapParts(_ bytes: UnsafeRawBufferPointer) -> [ByteBuffer] {
        guard let (frame, content) = Self.frame(in: bytes) else { return [] }
        return frame.parts(of: content, headroom: VXLANPath.headroom).compactMap { part in
            var payload: ByteBuffer = part
            guard case .payload(let start)? = payload.withUnsafeMutableReadableBytes(self.wrap) else { return nil }
            payload.moveReaderIndex(forwardBy: start)
            return payload
        }
    }

    private static func frame(in bytes: UnsafeRawBufferPointer) -> (TCPFrame, UnsafeRawBufferPointer)? {
        guard let offload = OffloadHeader(.init(rebasing: bytes.dropFirst(VXLANPath.headroom))) else { return nil }
        let content = UnsafeRawBufferPointer(rebasing: bytes[(VXLANPath.headroom + OffloadHeader.length)...])
        return TCPFrame(offload, content).map { ($0, content) }
    }

    /// Nil unless the packet may take the shortcut into the kernel.
    func arrival(of packet: Packet) -> (arrival: VXLANPath.Arrival, label: MACAddress)? {
        guard let arrival = packet.withParts(VXLANPath.Arrival.init),
            let entry = self.entries[Ends(local: arrival.frame.ethernet.destination, remote: arrival.frame.ethernet.source)],
            entry.path.hasCarried(arrival, in: packet)
        else { return nil }
        return (arrival, entry.label)
    }
}
