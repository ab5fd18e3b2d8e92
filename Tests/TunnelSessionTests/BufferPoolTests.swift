import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

/// A session with one open stream, and its pool.
private struct Sender {
    let pool = BufferPool()
    var session: Session
    let id: StreamID

    init() throws {
        self.session = try .attached(.dialer)
        self.id = try self.session.open(.test)
        _ = self.session.labels()
        try self.session.take(Peer.opened(self.id), Peer.credit(self.id, 1 << 30), LinkFrames.ack(self.session.sent))
    }

    /// Reads `count` bytes into a pooled buffer and sends them. Returns the frames.
    mutating func send(_ count: Int, storage: Int) -> [ByteBuffer] {
        var read = self.pool.take(storage: storage)
        read.writeRepeatingByte(7, count: count)
        self.session.send(self.id, consume read, pool: self.pool)
        var frames: [ByteBuffer] = []
        while let frame = self.session.nextWrite(now: .start, pool: self.pool) { frames.append(frame) }
        return frames
    }

    mutating func acknowledge() throws {
        self.session.feed(LinkFrames.ack(self.session.sent), now: .start)
        while try self.session.nextEvent(now: .start, pool: self.pool) != nil {}
    }
}

@Suite struct BufferPoolTests {
    private func address(_ buffer: ByteBuffer) -> UnsafeRawPointer? { buffer.withVeryUnsafeBytes { $0.baseAddress } }

    @Test func aReturnedBufferIsUsedAgain() {
        let pool = BufferPool()
        for (storage, headroom) in [(BufferPool.large, 256), (BufferPool.medium, 8)] {
            let first = pool.take(storage: storage)
            let place = self.address(first)
            #expect(first.storageCapacity == storage && first.readableBytes == 0 && first.readerIndex == headroom)
            pool.give(consume first)
            let second = pool.take(storage: storage)
            #expect(self.address(second) == place)
            #expect(second.readableBytes == 0 && second.readerIndex == headroom && second.writableBytes == storage - headroom)
        }
    }

    @Test func aBufferThatSomebodyStillReadsIsNotUsedAgain() {
        let pool = BufferPool()
        var first = pool.take(storage: BufferPool.large)
        first.writeString("still being read")
        let reader = first
        pool.give(first)
        var second = pool.take(storage: BufferPool.large)
        second.writeString("something else entirely")
        #expect(String(buffer: reader) == "still being read")
        #expect(self.address(second) != self.address(reader))
    }

    @Test func thePoolIsBoundedAndTakesItsOwnSizesOnly() {
        let pool = BufferPool()
        for capacity in [8, 131_072] { pool.give(pool.buffer(capacity: capacity)) }
        #expect(pool.footprint == 0)
        for power in 4...16 {
            for buffer in (0..<2_100).map({ _ in pool.buffer(capacity: 1 << power) }) { pool.give(buffer) }
        }
        #expect((8 << 20...9 << 20).contains(pool.footprint))
    }

    /// A session accounts for the storage capacity of the buffers it holds.
    @Test(arguments: [1, 8, 9, 16, 17, 2_048, 4_097, 65_536, 65_544])
    func aUsedBufferIsNoLargerThanANewOne(capacity: Int) {
        let pool = BufferPool()
        for power in 3...17 { pool.give(pool.buffer(capacity: 1 << power)) }
        #expect(
            pool.buffer(capacity: capacity).storageCapacity == ByteBufferAllocator().buffer(capacity: capacity).storageCapacity)
    }

    // MARK: With a session

    /// Sending is zero-copy: the header is written in front of the bytes read from the socket, and the buffer returns to the pool
    /// once the peer acknowledges it.
    @Test func theHeaderIsWrittenInPlaceAndTheBufferComesBack() throws {
        var sender = try Sender()
        sender.pool.give(sender.pool.buffer(capacity: BufferPool.large))
        #expect(sender.send(40_000, storage: BufferPool.large).map { [$0.readerIndex, $0.readableBytes] } == [[248, 40_008]])
        #expect(sender.pool.footprint == 0)
        try sender.acknowledge()
        #expect(sender.pool.footprint == BufferPool.large)
    }

    @Test func shortFramesAreWrittenIntoBuffersThatWereAcknowledged() throws {
        var sender = try Sender()
        for _ in 0..<3 {
            for _ in 0..<500 { _ = sender.send(100, storage: BufferPool.small) }
            #expect(sender.session.replayBytes == 500 * 128 && sender.pool.footprint == BufferPool.small)
            try sender.acknowledge()
            #expect(sender.session.heldBytes == 0 && sender.pool.footprint == BufferPool.small + 500 * 128)
        }
    }

    /// Each join and revocation of a worker causes some, in servers and in its neighbours.
    @Test func acknowledgedControlFramesDoNotPileUp() throws {
        var sender = try Sender()
        for _ in 0..<100 {
            sender.session.send(ControlMessage.nodeNetwork(NodeNetworkInfo(problem: "no address yet")))
            let before: UInt64 = sender.session.sent
            while sender.session.nextWrite(now: .start, pool: sender.pool) != nil {}
            try #require(sender.session.sent > before)
            try sender.acknowledge()
        }
        #expect(sender.pool.footprint == 0)
    }

    /// Reads are split like this on a slow link.
    @Test func aReadThatIsCutIntoFramesComesBackAtOnce() throws {
        var sender = try Sender()
        sender.session.longestFrame = 4_000
        for _ in 0..<3 {
            #expect(sender.send(40_000, storage: BufferPool.large).map(\.readableBytes) == Array(repeating: 4_008, count: 10))
            #expect(sender.pool.footprint == BufferPool.large)
            try sender.acknowledge()
            #expect(sender.pool.footprint == BufferPool.large + 10 * 4_096)
        }
    }
}
