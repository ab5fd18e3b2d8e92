import NIOCore
import TunnelSession

/// The read size policy shared by the stream sockets of one event loop.
package final class ReadSizing {
    /// True while several streams compete for a slow link; a read is then limited to one scheduler quantum.
    package var isCompeting = false

    package init() {}
}

/// Chooses the buffer for a stream socket's next read: small at first, larger while reads fill it.
///
/// NIO's own pool keeps one buffer per socket for its lifetime, 64 KiB once it has been busy. Always reporting that the buffer
/// may grow, and giving no next size, bypasses that pool. Only the first buffer stays in it, which is why that one is small.
package struct StreamReadAllocator: RecvByteBufferAllocator, @unchecked Sendable {
    // The protocol requires Sendable, but a socket and its allocator stay on one event loop.
    private let pool: BufferPool
    private let sizing: ReadSizing
    private var storage = Self.first
    /// The last read would have fitted into a small buffer. A single short read is often just the tail of a longer message.
    private var wasShort = false

    private static let first = 512

    package init(pool: BufferPool, sizing: ReadSizing) {
        self.pool = pool
        self.sizing = sizing
    }

    package func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        self.pool.take(storage: self.sizing.isCompeting ? min(self.storage, BufferPool.medium) : self.storage)
    }

    package func nextBufferSize() -> Int? { nil }

    package mutating func record(actualReadBytes: Int) -> Bool {
        let isShort = actualReadBytes < BufferPool.small - 8
        defer { self.wasShort = isShort }
        switch self.storage {
        case Self.first: self.storage = BufferPool.small
        case BufferPool.small where !isShort: self.storage = BufferPool.medium
        case BufferPool.medium where actualReadBytes >= BufferPool.medium - 8: self.storage = BufferPool.large
        case _ where isShort && self.wasShort: self.storage = BufferPool.small
        default: break
        }
        return true
    }
}
