import NIOCore

/// A buffer that is filled and passed on, again and again. Small storage is kept and reused, so that small messages allocate
/// nothing; large storage is given away, so that an idle connection does not hold it.
struct OutgoingBuffer {
    var bytes = ByteBuffer()
    /// Storage that was passed on. It is reused only if the recipient has released it by then.
    private var spare: ByteBuffer?

    private static let largestSpare = 2_048

    /// Makes room for `count` more bytes.
    mutating func reserve(_ count: Int) {
        if self.bytes.readableBytes > 0 {
            self.bytes.reserveCapacity(minimumWritableBytes: count)
        } else if count <= Self.largestSpare, var spare = self.spare.take() {
            spare.clear(minimumCapacity: count)
            self.bytes = spare
        } else {
            self.bytes = ByteBufferAllocator().buffer(capacity: count)
        }
    }

    /// What was written since the last call; nil if nothing.
    mutating func take() -> ByteBuffer? {
        var taken = ByteBuffer()
        swap(&taken, &self.bytes)
        guard taken.readableBytes > 0 else { return nil }
        if taken.capacity <= Self.largestSpare { self.spare = taken }
        return taken
    }
}
