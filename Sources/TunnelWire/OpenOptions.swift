import NIOCore

/// What a stream carries: the bytes of a TCP connection, or the datagrams of a UDP flow.
package enum TransportProtocol: String, Sendable {
    case tcp
    case udp
}

/// The options at the end of an OPEN. Each is a u8 tag, a u8 length and a value.
extension Open {
    private enum Tag: UInt8 {
        case datagrams = 1
        case dialled = 4
    }

    var encodedOptions: ByteBuffer {
        var options = ByteBuffer()
        func write(_ tag: Tag, _ value: ByteBuffer = ByteBuffer()) {
            options.writeMultipleIntegers(tag.rawValue, UInt8(value.readableBytes))
            options.writeImmutableBuffer(value)
        }
        if self.transport == .udp { write(.datagrams) }
        if let dialled { write(.dialled, ByteBuffer(string: WireText.clean(dialled))) }
        return options
    }

    /// Skips unknown options, and ignores trailing bytes that do not form one.
    mutating func readOptions(from buffer: inout ByteBuffer) throws(WireError) {
        while let tag = buffer.readInteger(as: UInt8.self), let value = buffer.readLengthPrefixedSlice(as: UInt8.self) {
            switch Tag(rawValue: tag) {
            case .datagrams where value.readableBytes == 0: self.transport = .udp
            case .dialled: self.dialled = WireText.clean(value.readableBytesView)
            default: break
            }
        }
    }
}
