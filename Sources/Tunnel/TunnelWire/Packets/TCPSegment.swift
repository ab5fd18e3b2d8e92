import NIOCore

/// What a packet says about its TCP connection.
package struct TCPSegment: Equatable, Sendable {
    package enum Kind: Sendable {
        /// A SYN, or the answer to one.
        case opening
        /// Data, or only an acknowledgement.
        case ordinary
        case closing
        case reset
    }

    package struct End: Hashable, Sendable {
        package let address: PacketAddress
        package let port: UInt16

        package init(_ address: PacketAddress, port: UInt16) {
            self.address = address
            self.port = port
        }
    }

    package let source: End
    package let destination: End
    package let kind: Kind
    package let sequence: UInt32
    package let acknowledgement: UInt32
    package let hasData: Bool

    package init(
        _ kind: Kind, from source: End, to destination: End, sequence: UInt32 = 0, acknowledgement: UInt32 = 0,
        hasData: Bool = false
    ) {
        self.source = source
        self.destination = destination
        self.kind = kind
        self.sequence = sequence
        self.acknowledgement = acknowledgement
        self.hasData = hasData
    }

    /// Nil unless the packet is TCP.
    package init?(_ packet: Packet) {
        let parts: (header: TCPHeader, length: Int)? = packet.withParts { _, bytes in
            guard let ip = IPHeader(bytes), ip.carries(.tcp) else { return nil }
            return TCPHeader(bytes, at: ip.headerLength).map { ($0, ip.payloadLength) }
        }
        guard let (tcp, length) = parts else { return nil }
        let kind: Kind =
            if tcp.flags.contains(.rst) { .reset } else if tcp.flags.contains(.syn) { .opening } else if tcp.flags.contains(.fin)
            { .closing } else { .ordinary }
        self.init(
            kind,
            from: End(packet.source, port: UInt16(tcp.ports >> 16)),
            to: End(packet.destination, port: UInt16(truncatingIfNeeded: tcp.ports)), sequence: tcp.sequence,
            acknowledgement: tcp.acknowledgement, hasData: length > tcp.headerLength)
    }

    /// The reset with which a machine that knows nothing of the connection would answer it (RFC 9293, 3.10.7.1).
    package var reset: Packet? {
        guard let ip = IPHeader(.tcp, from: self.destination.address, to: self.source.address, payloadLength: TCPHeader.length)
        else { return nil }
        var tcp = TCPHeader()
        tcp.ports = UInt32(self.destination.port) << 16 | UInt32(self.source.port)
        if self.kind == .opening {
            tcp.flags = [.rst, .ack]
            tcp.acknowledgement = self.sequence &+ 1
        } else {
            tcp.flags = .rst
            tcp.sequence = self.acknowledgement
        }
        let start: Int = OffloadHeader.length + ip.headerLength
        var payload = ByteBuffer(repeating: 0, count: start + TCPHeader.length)
        payload.withUnsafeMutableReadableBytes { bytes in
            ip.write(to: bytes, at: OffloadHeader.length)
            tcp.write(to: bytes, at: start)
            var sum: InternetChecksum = ip.pseudoHeader
            sum.add(UnsafeRawBufferPointer(rebasing: bytes[start...]))
            tcp.checksum = sum.complete
            tcp.write(to: bytes, at: start)
        }
        return Packet(payload)
    }
}

extension Packet {
    /// The same packet with its source and its destination exchanged, which changes no checksum.
    package var mirrored: Packet? {
        let (start, length): (Int, Int) = self.isIPv6 ? (8, 16) : (12, 4)
        var copy: ByteBuffer = self.payload
        copy.withUnsafeMutableReadableBytes { bytes in
            for index in (OffloadHeader.length + start..<bytes.count).prefix(length) { bytes.swapAt(index, index + length) }
        }
        return Packet(copy)
    }
}
