/// The header of either family. Lengths are in bytes.
package enum IPHeader: Equatable {
    package struct Fragment: Equatable {
        /// The identification that all fragments of a datagram share.
        package let datagram: UInt32
        /// Only the first has the ports.
        package let isFirst: Bool
    }

    case ipv4(IPv4Header)
    case ipv6(IPv6Header)

    package init?(_ bytes: UnsafeRawBufferPointer, at offset: Int = 0) {
        if let header = IPv4Header(bytes, at: offset) {
            self = .ipv4(header)
        } else {
            guard let header = IPv6Header(bytes, at: offset) else { return nil }
            self = .ipv6(header)
        }
    }

    /// Nil for addresses of different families.
    package init?(_ transport: IPProtocol, from source: PacketAddress, to destination: PacketAddress, payloadLength: Int) {
        switch (source, destination) {
        case (.ipv4(let source), .ipv4(let destination)):
            self = .ipv4(IPv4Header(transport, from: source, to: destination, totalLength: IPv4Header.length + payloadLength))
        case (.ipv6(let source), .ipv6(let destination)):
            self = .ipv6(IPv6Header(transport, from: source, to: destination, totalLength: IPv6Header.length + payloadLength))
        default: return nil
        }
    }

    /// Options and extension headers have to be in place.
    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int = 0) {
        switch self {
        case .ipv4(let header): header.write(to: bytes, at: offset)
        case .ipv6(let header): header.write(to: bytes, at: offset)
        }
    }

    /// The header of another part of the same data.
    /// - Parameter step: by how many packets that follows this one, which IPv4's identification counts.
    package func resized(to totalLength: Int, step: Int = 0) -> IPHeader {
        switch self {
        case .ipv4(var header):
            header.totalLength = totalLength
            header.identification &+= UInt16(step)
            return .ipv4(header)
        case .ipv6(var header):
            header.totalLength = totalLength
            return .ipv6(header)
        }
    }

    /// Whether they differ only in what the kernel sets for each segment.
    package func matches(_ other: IPHeader) -> Bool {
        guard case .ipv4(var own) = self, case .ipv4(let header) = other else {
            return self.resized(to: other.totalLength) == other
        }
        own.totalLength = header.totalLength
        own.identification = header.identification
        return own == header
    }

    package var isIPv6: Bool { if case .ipv6 = self { true } else { false } }

    /// Whether it has neither options nor extension headers.
    package var isPlain: Bool { self.headerLength == (self.isIPv6 ? IPv6Header.length : IPv4Header.length) }

    package var headerLength: Int {
        switch self {
        case .ipv4(let header): header.headerLength
        case .ipv6(let header): header.headerLength
        }
    }

    package var totalLength: Int {
        switch self {
        case .ipv4(let header): header.totalLength
        case .ipv6(let header): header.totalLength
        }
    }

    package var payloadLength: Int { self.totalLength - self.headerLength }

    package var transport: IPProtocol {
        switch self {
        case .ipv4(let header): header.transport
        case .ipv6(let header): header.transport
        }
    }

    /// Nil if the datagram is whole.
    package var fragment: Fragment? {
        switch self {
        case .ipv4(let header): header.fragment
        case .ipv6(let header): header.fragment
        }
    }

    var isFragment: Bool { self.fragment != nil }

    /// Whether a whole datagram of that protocol follows.
    package func carries(_ transport: IPProtocol) -> Bool { self.transport == transport && !self.isFragment }

    var addresses: (source: PacketAddress, destination: PacketAddress) {
        switch self {
        case .ipv4(let header): (.ipv4(header.source), .ipv4(header.destination))
        case .ipv6(let header): (.ipv6(header.source), .ipv6(header.destination))
        }
    }

    /// What the checksums of UDP, TCP and ICMPv6 begin with.
    package var pseudoHeader: InternetChecksum {
        var sum = InternetChecksum()
        switch self {
        case .ipv4(let header): sum.add(Int(header.source.number) + Int(header.destination.number))
        case .ipv6(let header): sum.add(header.source.sum + header.destination.sum)
        }
        sum.add(Int(self.transport.number) + self.payloadLength)
        return sum
    }

    /// The checksum of a datagram that ends in a TCP segment. With its own checksum, that segment will add up to the complement
    /// of its pseudo-header, so its data need not be read.
    /// - Parameter headers: from the UDP header to the segment.
    func udpChecksum(headers: UnsafeRawBufferPointer, aroundTCPIn inner: IPHeader) -> UInt16 {
        var sum: InternetChecksum = self.pseudoHeader
        sum.add(headers)
        sum.add(Int(~inner.pseudoHeader.partial))
        return sum.completeNonzero
    }
}
