/// The number of a stream inside its session: odd when the dialer of the session opened it, even otherwise, never 0.
package typealias StreamID = UInt32

/// The eight bytes before every payload, big-endian: stream id u32 · type u8 · length u24.
package struct FrameHeader: Equatable, Sendable {
    package var stream: StreamID
    /// The type octet.
    package var code: UInt8
    /// The payload's length in bytes, without this header.
    package var length: Int

    package init(stream: StreamID, code: UInt8, length: Int) {
        self.stream = stream
        self.code = code
        self.length = length
    }

    package init(stream: StreamID, type: FrameType, length: Int) {
        self.init(stream: stream, code: type.rawValue, length: length)
    }

    /// Nil for a type of a later version.
    package var type: FrameType? { FrameType(rawValue: self.code) }
    /// A receiver that does not know an optional type skips the frame; any other unknown type ends the link.
    package var isOptional: Bool { self.code & 0x80 != 0 }
    /// Only sequenced frames are counted, kept and replayed.
    package var isSequenced: Bool { self.code & 0x40 == 0 }

    /// The header as one big-endian integer.
    package var packed: UInt64 {
        UInt64(self.stream) << 32 | UInt64(self.code) << 24 | UInt64(self.length & 0xFF_FFFF)
    }

    package init(packed: UInt64) {
        self.stream = StreamID(truncatingIfNeeded: packed >> 32)
        self.code = UInt8(truncatingIfNeeded: packed >> 24)
        self.length = Int(packed & 0xFF_FFFF)
    }

    /// Validates the header, before any memory is allocated for its payload.
    package func check() throws(WireError) {
        let type = self.type
        guard type != nil || self.isOptional else {
            throw WireError(.unknownFrame, "frame type \(self.code) is unknown and not optional")
        }
        guard self.length <= type?.payloadLimit ?? Limits.framePayload else {
            throw WireError(.tooLong, "frame type \(self.code) with \(self.length) bytes of payload")
        }
        if let type, type.belongsToStream != (self.stream != 0) {
            throw WireError(.unexpected, "frame type \(self.code) on stream \(self.stream)")
        }
    }
}
