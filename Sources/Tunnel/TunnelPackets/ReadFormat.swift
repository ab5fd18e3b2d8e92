import NIOCore
import TunnelWire

/// What a device sends, and how that becomes the payload of PACKET.
enum ReadFormat {
    /// - Parameter rewrittenPorts: the UDP ports of overlays whose addresses netfilter may have rewritten.
    case packets(DeviceHeader, rewrittenPorts: [Int])
    case frames(ShortcutTable)

    enum Payload {
        /// The payload begins at this offset.
        case inPlace(from: Int)
        case copies([ByteBuffer])
        case malformed
    }

    /// Enough for either, with its header.
    static let largestRead: Int = Limits.framePayload + TunnelOffloadHeader.length

    /// How many bytes must be free in front of what is read.
    var headroom: Int { if case .frames = self { VXLANPath.headroom } else { 0 } }

    /// - Parameter bytes: the headroom, and what was read.
    func convert(_ bytes: UnsafeMutableRawBufferPointer) -> Payload {
        switch self {
        case .packets(let header, let ports):
            guard bytes.count > header.excess else { return .malformed }
            header.convertToWire(bytes)
            if !ports.isEmpty { OverlayChecksum.remove(from: .init(rebasing: bytes[header.excess...]), ports: ports) }
            return .inPlace(from: header.excess)
        case .frames(let table):
            switch table.wrap(bytes) {
            case .payload(let start)?: return .inPlace(from: start)
            case .needsParts?: return .copies(table.wrapParts(UnsafeRawBufferPointer(bytes)))
            case .damaged?: return .malformed
            case nil:
                // The kernel sends its multicast reports by every device.
                let isForGroup: Bool = (bytes.dropFirst(self.headroom + OffloadHeader.length).first ?? 0) & 1 == 1
                return isForGroup ? .copies([]) : .malformed
            }
        }
    }
}
