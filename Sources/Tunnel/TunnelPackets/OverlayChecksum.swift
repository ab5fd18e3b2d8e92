import TunnelWire

/// The kernel computes an overlay's outer UDP checksum in advance, while the inner one is still pending. If netfilter then rewrites
/// an outer address, it corrects that checksum the wrong way, and the receiver drops the packet.
enum OverlayChecksum {
    /// Removes such a checksum, which is optional over IPv4. One that is pending itself is right, and so is that of segments.
    /// - Parameter payload: as in PACKET.
    static func remove(from payload: UnsafeMutableRawBufferPointer, ports: [Int]) {
        guard let offload = OffloadHeader(UnsafeRawBufferPointer(payload)), offload.segmentation == .none else { return }
        let ip = UnsafeRawBufferPointer(rebasing: payload[OffloadHeader.length...])
        guard let header = IPHeader(ip), !header.isIPv6, header.carries(.udp), let udp = UDPHeader(ip, at: header.headerLength),
            ports.contains(Int(udp.destinationPort))
        else { return }
        let isPending: Bool = offload.needsChecksum && offload.checksumStart == header.headerLength
        guard !isPending else { return }
        payload.storeBytes(
            of: 0, toByteOffset: OffloadHeader.length + header.headerLength + UDPHeader.checksumOffset, as: UInt16.self)
    }
}
