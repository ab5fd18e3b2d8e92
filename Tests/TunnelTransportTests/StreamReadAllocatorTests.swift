import NIOCore
import Testing
import TunnelSession
import TunnelTransport

@Suite struct StreamReadAllocatorTests {
    private let allocator = ByteBufferAllocator()

    @Test func readsBeginSmallAndGrowWhileTheyFill() {
        var allocator = StreamReadAllocator(pool: BufferPool(), sizing: ReadSizing())
        func next() -> Int { allocator.buffer(allocator: self.allocator).storageCapacity }
        #expect(next() == 512)
        #expect(allocator.record(actualReadBytes: 504) && next() == 4_096)
        #expect(allocator.record(actualReadBytes: 100) && next() == 4_096)
        #expect(allocator.record(actualReadBytes: 4_088) && next() == 16_384)
        #expect(allocator.record(actualReadBytes: 16_376) && next() == 65_536)
        #expect(allocator.record(actualReadBytes: 30_000) && next() == 65_536)
        #expect(allocator.record(actualReadBytes: 1_000) && next() == 65_536)
        #expect(allocator.record(actualReadBytes: 1_000) && next() == 4_096)
    }

    /// Each extra read costs an event loop tick, a frame and a TLS record.
    @Test(arguments: [4_089, 6_000, 8_000, 17_000, 20_000]) func messagesOfOneSizeAreSoonReadInOnePiece(size: Int) {
        var allocator = StreamReadAllocator(pool: BufferPool(), sizing: ReadSizing())
        let reads = (0..<6).map { _ in
            var (left, reads) = (size, 0)
            while left > 0 {
                let count = min(left, allocator.buffer(allocator: self.allocator).writableBytes)
                _ = allocator.record(actualReadBytes: count)
                (left, reads) = (left - count, reads + 1)
            }
            return reads
        }
        #expect(reads.dropFirst(2) == [1, 1, 1, 1])
    }

    @Test func competingStreamsReadOneTurnAtATime() {
        let sizing = ReadSizing()
        var allocator = StreamReadAllocator(pool: BufferPool(), sizing: sizing)
        for bytes in [504, 4_088, 16_376] { _ = allocator.record(actualReadBytes: bytes) }
        sizing.isCompeting = true
        #expect(allocator.buffer(allocator: self.allocator).storageCapacity == 16_384)
        sizing.isCompeting = false
        #expect(allocator.buffer(allocator: self.allocator).storageCapacity == 65_536)
    }
}
