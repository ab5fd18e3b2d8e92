import NIOCore
import Support
import TunnelSession
import TunnelWire

/// A stream's payload as a function of stream, direction and offset, so that a lost, duplicated, reordered, corrupted or
/// misrouted byte is detected at its exact offset.
enum Pattern {
    /// The longest chunk that can be generated or compared at once.
    static let longest = 131_072
    /// A prime, so that data shifted by a frame or buffer size never matches.
    private static let period = 65_521

    private static let table: ByteBuffer = {
        var random = SeededGenerator(seed: 0x5EED)
        let once = (0..<Self.period).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        var table = ByteBufferAllocator().buffer(capacity: Self.period + Self.longest)
        while table.readableBytes < Self.period + Self.longest { table.writeBytes(once) }
        return table
    }()

    /// The bytes that `sender` sends on `stream`, starting at `offset`. All chunks share the same storage.
    static func bytes(stream: StreamID, sender: SessionSide, offset: Int, count: Int) -> ByteBuffer {
        let key = Int(stream) * 7919 + (sender == .dialer ? 0 : 31_337)
        return Self.table.getSlice(at: (key + offset) % Self.period, length: count) ?? ByteBuffer()
    }

    /// The offset of the first wrong byte; nil if all match.
    static func mismatch(_ bytes: ByteBuffer, stream: StreamID, sender: SessionSide, offset: Int) -> Int? {
        let expected = Self.bytes(stream: stream, sender: sender, offset: offset, count: bytes.readableBytes)
        guard expected != bytes else { return nil }
        let place = zip(expected.readableBytesView, bytes.readableBytesView).firstIndex { $0 != $1 }
        return offset + (place ?? expected.readableBytes)
    }
}

extension Sequence {
    fileprivate func firstIndex(where isWanted: (Element) -> Bool) -> Int? {
        self.enumerated().first { isWanted($0.element) }?.offset
    }
}
