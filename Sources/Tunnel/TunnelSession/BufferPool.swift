import NIOCore
import TunnelWire

/// Reuses the buffers of one event loop instead of allocating one for every read and frame.
///
/// A buffer is taken for a read or a frame, and returned when the peer has acknowledged its contents. Like the time, the pool is
/// passed to sessions as an argument, and does not affect what they send. Not thread-safe.
package final class BufferPool {
    /// The size of a large buffer, in bytes. Anything larger would come from mmap and page-fault on every use.
    package static let large = 65_536
    /// The size for a source that competes with others on a slow link: one TLS record.
    package static let medium = 16_384
    /// The size for a source that sends little at a time.
    package static let small = 4_096

    /// Free lists by size: `least` bytes in the first, doubling in each further one.
    private var shelves = [[ByteBuffer]](repeating: [], count: (BufferPool.large / BufferPool.least).trailingZeroBitCount + 1)
    /// By size: how many buffers were taken and not returned.
    private var lent = [Int](repeating: 0, count: (BufferPool.large / BufferPool.least).trailingZeroBitCount + 1)
    private static let least = 16

    /// With this headroom a full buffer, its frame header and the TLS overhead fit into two loopback segments of 32 741 bytes. A
    /// third segment would carry only a few bytes and delay the whole frame.
    private static let largeHeadroom = 256

    package init() {}

    /// The storage of all free buffers in bytes: 9 MiB at most.
    var footprint: Int { self.shelves.joined().reduce(0) { $0 + $1.storageCapacity } }

    /// An empty read buffer of `storage` bytes, with headroom for the frame header.
    package func take(storage: Int) -> ByteBuffer {
        var buffer = self.buffer(capacity: storage)
        buffer.reserveHeadroom(storage == Self.large ? Self.largeHeadroom : Limits.frameHeader)
        return buffer
    }

    /// An empty buffer of the smallest power-of-two size that holds `capacity` bytes, as with NIO's allocator.
    func buffer(capacity: Int) -> ByteBuffer {
        let storage = 1 << (Int.bitWidth - (max(capacity, 1) - 1).leadingZeroBitCount)
        if let shelf = Self.shelf(of: storage) {
            self.lent[shelf] += 1
            if var buffer = self.shelves[shelf].popLast(), buffer.modifyIfUniquelyOwned({ $0.clear() }) != nil { return buffer }
        }
        return ByteBufferAllocator().buffer(capacity: capacity)
    }

    /// Returns a buffer to the pool. It is not reused if it still has another owner.
    ///
    /// The pool keeps no more than it has lent. Control frames are allocated elsewhere and end up here too, and would slowly fill
    /// every free list.
    package func give(_ buffer: consuming ByteBuffer) {
        let storage = buffer.storageCapacity
        guard let shelf = Self.shelf(of: storage), self.lent[shelf] > 0 else { return }
        self.lent[shelf] -= 1
        if self.shelves[shelf].count < Self.room(for: storage) { self.shelves[shelf].append(buffer) }
    }

    private static func shelf(of storage: Int) -> Int? {
        guard storage.nonzeroBitCount == 1, (self.least...self.large).contains(storage) else { return nil }
        return (storage / self.least).trailingZeroBitCount
    }

    /// How many free buffers of a size are kept. One ACK can release hundreds of short frames.
    private static func room(for storage: Int) -> Int {
        switch storage {
        case self.small, self.medium, self.large: 64
        default: min(2_048, (512 << 10) / storage)
        }
    }
}

extension BufferPool? {
    /// An empty buffer for `capacity` bytes, newly allocated if there is no pool.
    func buffer(capacity: Int) -> ByteBuffer {
        self?.buffer(capacity: capacity) ?? ByteBufferAllocator().buffer(capacity: capacity)
    }
}
