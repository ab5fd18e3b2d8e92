import NIOCore
import TunnelSession

/// How much the streams of one event loop read at a time; shared by their sockets.
package final class ReadSizing {
    /// True while several streams have bytes for a slow link: then a read is kept to one turn of the scheduler.
    package var isCompeting = false

    package init() {}
}

/// Chooses the buffer for the next read of a stream's socket: small at first, larger while reads fill it.
///
/// NIO's own pool keeps one buffer per socket for as long as the socket lives, 64 KiB once it was busy. Saying that the
/// next buffer may always grow, and naming no size, keeps that pool out of the way; only the very first buffer stays
/// in it, so that one is small.
package struct StreamReadAllocator: RecvByteBufferAllocator, @unchecked Sendable {
    // Sendable is asked for by the protocol; a socket and its allocator stay on one event loop.
    private let pool: BufferPool
    private let sizing: ReadSizing
    private var storage = Self.first
    /// The last read would have fitted into a small buffer. One such is often just the rest of a longer message.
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
