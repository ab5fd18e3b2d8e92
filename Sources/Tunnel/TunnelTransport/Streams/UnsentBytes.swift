import NIOCore
import TunnelSession

/// The buffers for a local program that the kernel has not accepted yet, in order. Holds references, not copies.
struct UnsentBytes {
    private var buffers: [ByteBuffer] = []
    /// The index of the first buffer that is not fully written.
    private var first = 0

    mutating func append(_ bytes: ByteBuffer) { self.buffers.append(bytes) }

    /// Removes the oldest `count` bytes.
    mutating func drop(_ count: Int) {
        defer { self.compact() }
        var count = count
        while count > 0, self.first < self.buffers.count {
            let length = self.buffers[self.first].readableBytes
            guard length <= count else {
                self.buffers[self.first].moveReaderIndex(forwardBy: count)
                return
            }
            count -= length
            self.buffers[self.first] = ByteBuffer()
            self.first += 1
        }
        guard self.first == self.buffers.count else { return }
        self.first = 0
        // A backlog may have grown the array; an idle stream should not keep that capacity.
        self.buffers.removeAll(keepingCapacity: self.buffers.capacity <= 8)
    }

    /// Removes written entries, so that a backlog that never empties does not grow the array for ever.
    private mutating func compact() {
        guard self.first >= 64, self.first * 2 >= self.buffers.count else { return }
        self.buffers.removeFirst(self.first)
        self.first = 0
    }

    /// The unwritten buffers, oldest first.
    var pieces: ArraySlice<ByteBuffer> { self.buffers[self.first...] }

    /// Copies small pieces out of very large buffers before they are queued. TLS sometimes reads into 512 KiB, which one unread
    /// log line must not pin.
    mutating func unpin() {
        for index in self.first..<self.buffers.count {
            let piece = self.buffers[index]
            guard piece.readableBytes <= BufferPool.small, piece.storageCapacity > 2 * BufferPool.large else { continue }
            self.buffers[index] = piece.copied()
        }
    }

    /// The number of entries, including written ones.
    var entries: Int { self.buffers.count }

    /// The storage that the buffers pin, in bytes.
    var footprint: Int { self.buffers[self.first...].reduce(0) { $0 + $1.storageCapacity } }

    /// The last `count` bytes.
    func last(_ count: Int) -> ByteBuffer {
        var tail = ByteBuffer()
        var skipped = self.buffers[self.first...].reduce(0) { $0 + $1.readableBytes } - count
        for buffer in self.buffers[self.first...] {
            var buffer = buffer
            let ahead = min(max(0, skipped), buffer.readableBytes)
            skipped -= ahead
            buffer.moveReaderIndex(forwardBy: ahead)
            tail.writeBuffer(&buffer)
        }
        return tail
    }
}
