import NIOCore
import TunnelWire

/// The buffers of one event loop, used again and again instead of being allocated for every read and every frame.
///
/// A buffer leaves to be read into or to hold a frame, and comes back when the peer has acknowledged what was in it. Sessions are handed the
/// pool as they are handed the time; what they send does not depend on it. Not thread-safe.
package final class BufferPool {
    /// The storage of a large buffer in bytes; more than this would go to mmap and fault on every use.
    package static let large = 65_536
    /// The storage of a buffer for a source that competes with others on a slow link: one TLS record.
    package static let medium = 16_384
    /// The storage of a buffer for a source that sends little at a time.
    package static let small = 4_096

    /// Free buffers: on the first shelf those of `least` bytes, on each further one those of twice as many.
    private var shelves = [[ByteBuffer]](repeating: [], count: (BufferPool.large / BufferPool.least).trailingZeroBitCount + 1)
    private static let least = 16

    /// With this much less in it, a full buffer with its frame header and what TLS adds fits into two segments of the loopback's size,
    /// 32 741 bytes. A third one would hold a few bytes, and everything would wait for it.
    private static let largeHeadroom = 256

    package init() {}

    /// The storage of all free buffers in bytes: 9 MiB at most.
    var footprint: Int { self.shelves.joined().reduce(0) { $0 + $1.storageCapacity } }

    /// An empty buffer to read into, with `storage` bytes in all. Its first ones are reserved for the frame header.
    package func take(storage: Int) -> ByteBuffer {
        var buffer = self.buffer(capacity: storage)
        buffer.reserveHeadroom(storage == Self.large ? Self.largeHeadroom : Limits.frameHeader)
        return buffer
    }

    /// An empty buffer with the least storage that holds `capacity` bytes: a power of two, as with NIO's allocator.
    func buffer(capacity: Int) -> ByteBuffer {
        let storage = 1 << (Int.bitWidth - (max(capacity, 1) - 1).leadingZeroBitCount)
        guard let shelf = Self.shelf(of: storage), var buffer = self.shelves[shelf].popLast(),
            buffer.modifyIfUniquelyOwned({ $0.clear() }) != nil
        else { return ByteBufferAllocator().buffer(capacity: capacity) }
        return buffer
    }

    /// Takes a buffer back. While somebody else still has it, it is not used again.
    package func give(_ buffer: consuming ByteBuffer) {
        let storage = buffer.storageCapacity
        guard let shelf = Self.shelf(of: storage), self.shelves[shelf].count < Self.room(for: storage) else { return }
        self.shelves[shelf].append(buffer)
    }

    private static func shelf(of storage: Int) -> Int? {
        guard storage.nonzeroBitCount == 1, (self.least...self.large).contains(storage) else { return nil }
        return (storage / self.least).trailingZeroBitCount
    }

    /// How many free buffers of a size are kept. Short frames come back by the hundred, with one ACK.
    private static func room(for storage: Int) -> Int {
        switch storage {
        case self.small, self.medium, self.large: 64
        default: min(2_048, (512 << 10) / storage)
        }
    }
}

extension BufferPool? {
    /// An empty buffer for `capacity` bytes; without a pool a new one.
    func buffer(capacity: Int) -> ByteBuffer {
        self?.buffer(capacity: capacity) ?? ByteBufferAllocator().buffer(capacity: capacity)
    }
}
