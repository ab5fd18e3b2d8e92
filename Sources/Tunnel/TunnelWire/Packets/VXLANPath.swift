/// How a VXLAN device exchanges frames with one other Node (RFC 7348). It wraps and unwraps TCP as that device would.
package struct VXLANPath: Sendable, Equatable {
    package enum Wrapping: Equatable {
        /// A PACKET's payload begins at this offset.
        case payload(from: Int)
        /// No PACKET can hold it; see `TCPFrame.parts`.
        case needsParts
        case damaged
    }

    /// The most that the outer headers take.
    package static let headroom: Int = IPv6Header.length + UDPHeader.length + Self.headerLength
    package static let headerLength: Int = 8
    /// Linux gives a VXLAN device lower source ports by default, so these tell the receiver that a connection's segments come
    /// whole. Single ones are better left to the kernel, which joins them.
    private static let sourcePorts: ClosedRange<UInt16> = 61_000...65_535
    /// The flag that the header has a network identifier.
    private static let flags: UInt32 = 0x0800_0000

    private let local: PacketAddress
    private let remote: PacketAddress
    private let port: UInt16
    private let network: UInt32
    private let mtu: Int?

    /// - Parameters:
    ///   - network: the VNI.
    ///   - mtu: for each segment with its outer headers.
    package init(from local: PacketAddress, to remote: PacketAddress, port: UInt16, network: UInt32, mtu: Int? = nil) {
        self.local = local
        self.remote = remote
        self.port = port
        self.network = network
        self.mtu = mtu
    }

    // MARK: Wrapping

    /// Writes the outer headers in front of a frame.
    /// - Parameter bytes: `headroom`, an `OffloadHeader` and the frame.
    package func wrap(_ parsed: TCPFrame, in bytes: UnsafeMutableRawBufferPointer) -> Wrapping {
        let overhead: Int = self.overhead
        let start: Int = Self.headroom - overhead
        guard bytes.count - start <= Limits.framePayload, !parsed.hasTinySegments else { return .needsParts }
        let ip = UnsafeMutableRawBufferPointer(rebasing: bytes[(start + OffloadHeader.length)...])
        var frame: TCPFrame = parsed
        if let mtu, !frame.limitSegments(to: mtu - overhead, in: .init(rebasing: ip[overhead...])) { return .damaged }
        guard let outer = self.outerHeader(totalLength: ip.count, around: frame) else { return .damaged }
        outer.write(to: ip)
        var vxlan = FieldCursor(writing: ip, at: overhead - Self.headerLength, length: Self.headerLength)
        vxlan.write(Self.flags)
        vxlan.write(self.network << 8)

        let sourcePort: UInt16 = Self.sourcePorts.lowerBound + UInt16(frame.flow % UInt32(Self.sourcePorts.count))
        var udp = UDPHeader(from: sourcePort, to: self.port, totalLength: outer.payloadLength)
        var offload: OffloadHeader = Self.offload(of: frame, behind: overhead, in: outer)
        udp.write(to: ip, at: outer.headerLength)
        // Only IPv6 demands the outer checksum.
        if outer.isIPv6 {
            udp.checksum = Self.outerChecksum(of: ip, outer, around: frame, &offload)
            udp.write(to: ip, at: outer.headerLength)
        }
        offload.write(to: bytes, at: start)
        return .payload(from: start)
    }

    /// The length of the outer headers.
    package var overhead: Int { self.ipHeaderLength + UDPHeader.length + Self.headerLength }

    private var ipHeaderLength: Int { if case .ipv6 = self.remote { IPv6Header.length } else { IPv4Header.length } }

    /// A controller may have to fragment it for its LAN, and then needs an identification that recent packets have not had.
    private func outerHeader(totalLength: Int, around frame: TCPFrame) -> IPHeader? {
        switch (self.local, self.remote) {
        case (.ipv4(let source), .ipv4(let destination)):
            var header = IPv4Header(.udp, from: source, to: destination, totalLength: totalLength)
            header.identification = frame.digest
            return .ipv4(header)
        case (.ipv6(let source), .ipv6(let destination)):
            return .ipv6(IPv6Header(.udp, from: source, to: destination, totalLength: totalLength))
        default: return nil
        }
    }

    private static func offload(of frame: TCPFrame, behind overhead: Int, in outer: IPHeader) -> OffloadHeader {
        guard frame.offload.needsChecksum else { return OffloadHeader() }
        var offload = OffloadHeader(
            .none, size: 0, checksumStart: overhead + frame.tcpOffset, checksumOffset: TCPHeader.checksumOffset)
        guard frame.hasSegments else { return offload }
        offload.segmentation = .overlay(isOuterIPv6: outer.isIPv6, isInnerIPv6: frame.ip.isIPv6)
        offload.segmentSize = frame.offload.segmentSize
        offload.headerLength = overhead + EthernetHeader.length
        return offload
    }

    /// Returns what the field holds, and notes in `offload` what is left to do. The data is never read.
    private static func outerChecksum(
        of ip: UnsafeMutableRawBufferPointer, _ outer: IPHeader, around frame: TCPFrame, _ offload: inout OffloadHeader
    ) -> UInt16 {
        if frame.hasSegments {
            offload.flags.insert(.tunnelChecksum)
        } else if offload.needsChecksum {
            return outer.udpChecksum(
                headers: .init(rebasing: ip[outer.headerLength..<offload.checksumStart]), aroundTCPIn: frame.ip)
        } else {
            offload = OffloadHeader(.none, size: 0, checksumStart: outer.headerLength, checksumOffset: UDPHeader.checksumOffset)
        }
        return outer.pseudoHeader.partial
    }

    // MARK: Unwrapping

    /// A frame that some daemon has wrapped, and that opens no connection.
    package struct Arrival {
        package let frame: TCPFrame
        /// Where the frame begins in the IP packet.
        package let offset: Int
        fileprivate let port: UInt16
        fileprivate let network: UInt32

        package init?(_ outerOffload: OffloadHeader, _ ip: UnsafeRawBufferPointer) {
            guard let outer = IPHeader(ip), outer.carries(.udp), outer.isPlain, let udp = UDPHeader(ip, at: outer.headerLength),
                VXLANPath.sourcePorts.contains(udp.sourcePort), udp.totalLength == outer.payloadLength,
                var vxlan = FieldCursor(ip, at: outer.headerLength + UDPHeader.length, length: VXLANPath.headerLength),
                vxlan.read(UInt32.self) == VXLANPath.flags
            else { return nil }
            self.offset = outer.headerLength + UDPHeader.length + VXLANPath.headerLength
            self.port = udp.destinationPort
            self.network = vxlan.read(UInt32.self) >> 8
            let bytes = UnsafeRawBufferPointer(rebasing: ip[self.offset...])
            var offload = OffloadHeader()
            if outerOffload.needsChecksum, outerOffload.checksumStart > self.offset {
                offload = OffloadHeader(
                    outerOffload.segmentation.unwrapped, size: outerOffload.segmentSize,
                    checksumStart: outerOffload.checksumStart - self.offset, checksumOffset: outerOffload.checksumOffset)
            }
            guard let frame = TCPFrame(offload, bytes), !frame.opensConnection else { return nil }
            self.frame = frame
        }
    }

    package func hasCarried(_ arrival: Arrival, in packet: Packet) -> Bool {
        packet.source == self.remote && packet.destination == self.local && arrival.port == self.port
            && arrival.network == self.network
    }
}
