import NIOCore

/// The encoding of one frame type's payload. Reading is bounded. Bytes after the last known field are ignored, so that a later
/// version may append fields.
package protocol WirePayload: Sendable {
    static var frameType: FrameType { get }
    func write(into buffer: inout ByteBuffer)
    init(reading buffer: inout ByteBuffer) throws(WireError)
}

extension WirePayload {
    /// The whole frame, header included.
    package func frame(stream: StreamID = 0) -> ByteBuffer {
        var buffer = ByteBufferAllocator().buffer(capacity: 64)
        buffer.writeInteger(UInt64(0))
        self.write(into: &buffer)
        let length = buffer.readableBytes - Limits.frameHeader
        assert(length <= Self.frameType.payloadLimit, "a payload we write must be one we would read")
        buffer.setInteger(FrameHeader(stream: stream, type: Self.frameType, length: length).packed, at: 0)
        return buffer
    }

    /// The payload alone.
    package func payload() -> ByteBuffer {
        var buffer = ByteBuffer()
        self.write(into: &buffer)
        return buffer
    }
}

extension ByteBuffer {
    // Other modules cannot specialise it, and would look up type metadata for every field.
    @_specialize(where T == UInt8)
    @_specialize(where T == UInt16)
    @_specialize(where T == UInt32)
    @_specialize(where T == UInt64)
    package mutating func readWire<T: FixedWidthInteger>(_ type: T.Type = T.self, _ what: StaticString) throws(WireError) -> T {
        guard let value = self.readInteger(as: T.self) else { throw WireError(.malformed, "\(what) is missing") }
        return value
    }

    package mutating func readWireBytes(_ count: Int, _ what: StaticString) throws(WireError) -> [UInt8] {
        guard let bytes = self.readBytes(length: count) else { throw WireError(.malformed, "\(what) is truncated") }
        return bytes
    }

    /// Reads human-readable text with a u8 length prefix. It is sanitised, never rejected.
    package mutating func readWireText(_ what: StaticString) throws(WireError) -> String {
        try self.readShort(what) { WireText.isClean($0) ? String(decoding: $0, as: UTF8.self) : WireText.clean($0) }
    }

    /// Passes the bytes after a u8 length prefix to `make`, without copying them.
    private mutating func readShort(_ what: StaticString, _ make: (UnsafeRawBufferPointer) -> String) throws(WireError) -> String
    {
        let length = Int(try self.readWire(UInt8.self, what))
        guard let bytes = self.readSlice(length: length) else { throw WireError(.malformed, "\(what) is truncated") }
        return bytes.withUnsafeReadableBytes(make)
    }

    /// Reads a name with a u8 length prefix, and rejects an invalid one.
    package mutating func readWireName(_ what: StaticString) throws(WireError) -> String {
        let name = try self.readShort(what) { String(decoding: $0, as: UTF8.self) }
        guard WireName.isValid(name) else {
            throw WireError(.malformed, "\(what) \"\(WireText.clean(name, limit: 64))\" is not a valid name")
        }
        return name
    }

    /// Reads a host name or IP address with a u8 length prefix: 1 to 253 bytes of printable ASCII without spaces. Anything else
    /// is rejected, because sanitising or truncating it would name a different host.
    package mutating func readWireHost(_ what: StaticString) throws(WireError) -> String {
        let length = Int(try self.readWire(UInt8.self, what))
        let bytes = try self.readWireBytes(length, what)
        guard (1...Limits.name).contains(length), bytes.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw WireError(.malformed, "\(what) \"\(WireText.clean(bytes, limit: 64))\" is not a host name or address")
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Reads the length of a list, and checks it before anything is allocated.
    package mutating func readWireCount(_ what: StaticString) throws(WireError) -> Int {
        let count = Int(try self.readWire(UInt16.self, what))
        guard count <= Limits.listEntries else { throw WireError(.tooLong, "\(what): \(count) entries") }
        return count
    }

    /// Writes text with a u8 length prefix, reduced to at most 200 bytes of printable ASCII.
    package mutating func writeWireText(_ text: String) {
        let clean = WireText.isClean(text.utf8) ? text : WireText.clean(text)
        self.writeInteger(UInt8(clean.utf8.count))
        self.writeString(clean)
    }

    /// Writes an already validated name or host with a u8 length prefix. An overlong one is truncated to a length that the reader
    /// rejects; truncated to the limit, it would arrive as a different name.
    package mutating func writeWireName(_ name: String) {
        let bytes = name.utf8.prefix(Limits.name + 1)
        self.writeInteger(UInt8(bytes.count))
        self.writeBytes(bytes)
    }
}

extension UInt8 {
    /// The first is the lowest bit.
    package init(flags: Bool...) { self = flags.reversed().reduce(0) { $0 << 1 | ($1 ? 1 : 0) } }
}
