import NIOCore
import TunnelSession

/// Buffers for a local program, in their order, until the kernel has taken them. Holds references, no copies.
struct UnsentBytes {
    private var buffers: [ByteBuffer] = []
    /// Buffers at the front that are done with.
    private var first = 0

    mutating func append(_ bytes: ByteBuffer) { self.buffers.append(bytes) }

    /// The kernel has taken `count` bytes, the oldest.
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
        // A backlog may have made it long; a stream that is idle afterwards should not keep that.
        self.buffers.removeAll(keepingCapacity: self.buffers.capacity <= 8)
    }

    /// A backlog that never empties must not keep what it is done with.
    private mutating func compact() {
        guard self.first >= 64, self.first * 2 >= self.buffers.count else { return }
        self.buffers.removeFirst(self.first)
        self.first = 0
    }

    /// The buffers with what the kernel lacks, the oldest first.
    var pieces: ArraySlice<ByteBuffer> { self.buffers[self.first...] }

    /// Copies small pieces out of very large buffers, before they are left to wait. TLS reads into half a megabyte at times: a line of a
    /// log that nobody takes must not pin that.
    mutating func unpin() {
        for index in self.first..<self.buffers.count {
            let piece = self.buffers[index]
            guard piece.readableBytes <= BufferPool.small, piece.storageCapacity > 2 * BufferPool.large else { continue }
            self.buffers[index] = piece.copied()
        }
    }

    /// How many entries there are, those that are done with included.
    var entries: Int { self.buffers.count }

    /// Memory that they pin, in bytes.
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
