import DequeModule
import NIOCore
import TunnelWire

/// A stream's bytes that wait to be scheduled, in the buffers they were read into.
///
/// Sources are read only when the queue is empty, so it nearly always holds one buffer. A closing socket is read to EOF, which
/// may add more.
struct OutboundQueue: Sendable {
    private var front: ByteBuffer?
    private var others: Deque<ByteBuffer> = []
    private(set) var bytes = 0
    /// Memory that the buffers pin, in bytes.
    private(set) var footprint = 0

    var isEmpty: Bool { self.bytes == 0 }

    mutating func append(_ buffer: consuming ByteBuffer) {
        self.bytes += buffer.readableBytes
        self.footprint += buffer.storageCapacity
        if self.front == nil {
            self.front = consume buffer
        } else {
            self.others.append(consume buffer)
        }
    }

    /// The next DATA frame for `stream`, with at most `limit` bytes of payload. The queue must not be empty.
    ///
    /// A whole, uniquely owned buffer with headroom gets its header in place. Anything else is copied, because a separate TLS
    /// record for the header costs more than the copy. A small remainder of a large buffer is copied too, so that it does not pin
    /// the buffer until it is acknowledged.
    mutating func nextFrame(stream: StreamID, limit: Int, pool: BufferPool? = nil) -> ByteBuffer? {
        guard var buffer = self.front.take() else { return nil }
        let length = min(limit, buffer.readableBytes, Limits.largestData)
        self.bytes -= length
        let header = FrameHeader(stream: stream, type: .data, length: length).packed
        guard length == buffer.readableBytes else {
            let frame = buffer.copiedFrame(header: header, length: length, pool: pool)
            buffer.moveReaderIndex(forwardBy: length)
            self.front = consume buffer
            return frame
        }
        self.footprint -= buffer.storageCapacity
        self.front = self.others.popFirst()
        // The second test recognises a buffer that is already a tight copy, rounded up to a power of two.
        let isWorthKeeping = length * 4 >= buffer.storageCapacity || buffer.storageCapacity < 2 * (Limits.frameHeader + length)
        if isWorthKeeping, buffer.prefixInPlace(header: header) { return buffer }
        let frame = buffer.copiedFrame(header: header, length: length, pool: pool)
        pool?.give(buffer)
        return frame
    }

    /// The queued buffers, in order.
    var buffers: [ByteBuffer] { (self.front.map { [$0] } ?? []) + self.others }

    mutating func removeAll() {
        self.front = nil
        self.others = []
        self.bytes = 0
        self.footprint = 0
    }
}

extension Optional {
    /// Moves the value out and leaves nil, so that its storage stays uniquely referenced.
    fileprivate mutating func take() -> Wrapped? {
        let value = consume self
        self = nil
        return value
    }
}

extension ByteBuffer {
    /// Writes `header` into the eight bytes before the readable ones. False when there is no room, or when another
    /// owner shares the storage.
    fileprivate mutating func prefixInPlace(header: UInt64) -> Bool {
        let start = self.readerIndex - Limits.frameHeader
        guard start >= 0 else { return false }
        let written: Void? = self.modifyIfUniquelyOwned { buffer in
            buffer.moveReaderIndex(to: start)
            buffer.setInteger(header, at: start)
        }
        return written != nil
    }

    /// Another buffer with `header` and the first `length` readable bytes.
    fileprivate func copiedFrame(header: UInt64, length: Int, pool: BufferPool?) -> ByteBuffer {
        var frame = pool.buffer(capacity: Limits.frameHeader + length)
        frame.writeInteger(header)
        self.withUnsafeReadableBytes { _ = frame.writeBytes($0.prefix(length)) }
        return frame
    }
}
