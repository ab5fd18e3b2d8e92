import DequeModule
import NIOCore
import Support
import TunnelSession

/// How a link ends.
enum Cut: CaseIterable {
    /// Data in flight is lost in both directions, and both ends notice soon.
    case reset
    /// Data in flight arrives up to a random byte, then each end sees EOF.
    case fin
    /// Bytes are silently dropped in one direction or both.
    case silent
}

/// One direction of a simulated link.
struct SimulatedPipe {
    /// How the receiver learns that no more data will arrive.
    enum Ending: Equatable {
        case none
        /// Bytes are silently dropped.
        case swallowed
        /// The receiver sees EOF once everything has been delivered, but not before this instant.
        case ends(Instant)
    }

    private var bytes = ByteBuffer()
    private var arrivals: Deque<(at: Instant, count: Int)> = []
    var ending = Ending.none
    /// Bytes left until the link is cut in this direction.
    var untilCut: Int
    let delay: Duration
    let capacity: Int

    init(delay: Duration, capacity: Int, untilCut: Int) {
        self.delay = delay
        self.capacity = capacity
        self.untilCut = untilCut
    }

    var inFlight: Int { self.bytes.readableBytes }
    var isWritable: Bool { self.inFlight < self.capacity }
    var nextArrival: Instant? { self.ending == .swallowed ? nil : self.arrivals.first?.at }

    /// Whether the receiver sees EOF now.
    func isOver(now: Instant) -> Bool {
        if case .ends(let moment) = self.ending { self.inFlight == 0 && now >= moment } else { false }
    }

    mutating func write(_ frame: ByteBuffer, now: Instant) {
        if case .ends = self.ending { return }
        self.bytes.writeImmutableBuffer(frame)
        self.arrivals.append((now + self.delay, frame.readableBytes))
    }

    /// Up to `most` bytes that have arrived, in their own storage, as from a socket.
    mutating func read(most: Int, now: Instant) -> ByteBuffer? {
        guard self.ending != .swallowed else { return nil }
        var count = 0
        let limit = min(most, self.untilCut)
        while count < limit, let first = self.arrivals.first, first.at <= now {
            let part = min(first.count, limit - count)
            count += part
            if part == first.count { self.arrivals.removeFirst() } else { self.arrivals[0].count -= part }
        }
        guard count > 0, let slice = self.bytes.readSlice(length: count) else { return nil }
        self.untilCut -= count
        self.bytes.discardReadBytes()
        var copy = ByteBufferAllocator().buffer(capacity: count)
        copy.writeImmutableBuffer(slice)
        return copy
    }

    /// Drops all but the next `count` bytes, which arrive at once.
    mutating func truncate(to count: Int, now: Instant) {
        let kept = min(count, self.inFlight)
        self.bytes = self.bytes.getSlice(at: self.bytes.readerIndex, length: kept) ?? ByteBuffer()
        self.arrivals = kept > 0 ? [(now, kept)] : []
        self.untilCut = .max
    }
}

/// A link between the two ends: two pipes and a planned cut.
struct SimulatedLink {
    /// Bytes from the dialer to the acceptor.
    var up: SimulatedPipe
    /// Bytes from the acceptor to the dialer.
    var down: SimulatedPipe
    let cut: Cut
    /// When the link is cut, unless a pipe reaches its byte limit first.
    let cutAt: Instant?
    /// The maximum read size, in bytes. The first `slowBytes` arrive in much smaller reads.
    let pieces: Int
    let slowBytes: Int
    var isCut = false
    var delivered = 0

    /// - Parameter mayBreak: false for a link that is never cut.
    init(random: inout SeededGenerator, now: Instant, mayBreak: Bool) {
        let delay = random.microseconds(0...4_000)
        let capacity = random.pick([300, 3_000, 40_000, 200_000])
        func untilCut(_ random: inout SeededGenerator) -> Int {
            guard mayBreak else { return .max }
            return random.pick([random.int(0...40), random.int(0...600), random.int(0...20_000), random.int(0...200_000), .max])
        }
        self.up = SimulatedPipe(delay: delay, capacity: capacity, untilCut: untilCut(&random))
        self.down = SimulatedPipe(delay: delay, capacity: capacity, untilCut: untilCut(&random))
        self.cut = random.pick([.reset, .reset, .reset, .reset, .fin, .fin, .fin, .silent])
        self.cutAt = mayBreak ? now + random.microseconds(0...random.pick([300, 2_000, 10_000, 40_000])) : nil
        self.pieces = random.pick([300, 3_000, 20_000, 70_000])
        self.slowBytes = random.pick([0, 0, 30, 200])
    }

    /// The next bytes for one end, in reads of random size.
    mutating func read(to side: SessionSide, random: inout SeededGenerator, now: Instant) -> ByteBuffer? {
        let most = self.delivered < self.slowBytes ? random.int(1...9) : random.int(1...self.pieces)
        let bytes = side == .acceptor ? self.up.read(most: most, now: now) : self.down.read(most: most, now: now)
        self.delivered += bytes?.readableBytes ?? 0
        return bytes
    }

    mutating func write(_ frame: ByteBuffer, by side: SessionSide, now: Instant) {
        if side == .dialer { self.up.write(frame, now: now) } else { self.down.write(frame, now: now) }
    }

    func isWritable(by side: SessionSide) -> Bool { side == .dialer ? self.up.isWritable : self.down.isWritable }

    func isOver(for side: SessionSide, now: Instant) -> Bool {
        side == .acceptor ? self.up.isOver(now: now) : self.down.isOver(now: now)
    }

    /// Whether a pipe has reached its byte limit or the clock has reached `cutAt`.
    func isCutDue(now: Instant) -> Bool {
        !self.isCut && (self.up.untilCut == 0 || self.down.untilCut == 0 || self.cutAt.map { now >= $0 } == true)
    }

    mutating func makeCut(random: inout SeededGenerator, now: Instant) {
        self.isCut = true
        switch self.cut {
        case .reset:
            // Data that has already reached a host may still be read, up to any byte.
            self.up.truncate(to: random.chance(50) ? 0 : random.int(0...self.up.inFlight), now: now)
            self.down.truncate(to: random.chance(50) ? 0 : random.int(0...self.down.inFlight), now: now)
            self.up.ending = .ends(now + random.microseconds(0...3_000))
            self.down.ending = .ends(now + random.microseconds(0...3_000))
        case .fin:
            if random.chance(50) { self.up.truncate(to: random.int(0...self.up.inFlight), now: now) }
            if random.chance(50) { self.down.truncate(to: random.int(0...self.down.inFlight), now: now) }
            self.up.untilCut = .max
            self.down.untilCut = .max
            self.up.ending = .ends(now + random.microseconds(0...3_000))
            self.down.ending = .ends(now + random.microseconds(0...30_000))
        case .silent:
            let which = random.int(1...3)
            if which & 1 != 0 { self.up.ending = .swallowed }
            if which & 2 != 0 { self.down.ending = .swallowed }
            self.up.untilCut = .max
            self.down.untilCut = .max
        }
    }

    /// One end closes the link. The other sees that, unless its direction drops everything.
    mutating func close(by side: SessionSide, random: inout SeededGenerator, now: Instant) {
        self.isCut = true
        self.up.untilCut = .max
        self.down.untilCut = .max
        let end = SimulatedPipe.Ending.ends(now + random.microseconds(0...3_000))
        switch side {
        case .dialer where self.up.ending == .none: self.up.ending = end
        case .acceptor where self.down.ending == .none: self.down.ending = end
        default: break
        }
    }
}
