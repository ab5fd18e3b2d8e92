import NIOCore
import Support
import TunnelWire

@testable import TunnelSession

/// A violated invariant.
struct Broken: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// A stream as the programs at one end see it. Kept after the stream ends, to check late events.
final class SimulatedStream {
    enum Phase { case opening, accepted, answering, open, over }

    let id: StreamID
    let open: Open
    let isOpenedHere: Bool
    var phase: Phase
    /// When the dial to the local target completes.
    var answerAt: Instant
    let toSend: Int
    /// Resets the stream once this many bytes have been transferred in either direction.
    let resetAfter: Int?
    /// Its reader consumes nothing until all other streams have ended.
    let isStalled: Bool

    var wasOpened = false
    var refusal: Refusal?
    var resetCode: ResetCode?
    var sent = 0
    var isFinished = false
    var isReadPending = false
    /// Allowed only once, so that a stream that is never asked to read stalls.
    var mayReadUnasked = true
    var received = 0
    var unconsumed = 0
    var sawFinish = false

    init(
        id: StreamID, open: Open, isOpenedHere: Bool, phase: Phase, answerAt: Instant, toSend: Int, resetAfter: Int?,
        isStalled: Bool
    ) {
        self.id = id
        self.open = open
        self.isOpenedHere = isOpenedHere
        self.phase = phase
        self.answerAt = answerAt
        self.toSend = toSend
        self.resetAfter = resetAfter
        self.isStalled = isStalled
    }

    var isOver: Bool { self.phase == .over || (self.isFinished && self.sawFinish && self.unconsumed == 0) }
}

/// One end of the pair: a session and the programs behind it. Reads sources only when the session asks, consumes bytes at its own
/// pace, and answers, finishes and resets streams at random.
final class SimulatedEnd {
    let side: SessionSide
    var session: Session
    var streams: [StreamID: SimulatedStream] = [:]
    /// Streams that have not ended, oldest first.
    var live: [SimulatedStream] = []
    var opensLeft: Int
    var plan: SimulationPlan
    var random: SeededGenerator
    var nextVersion: UInt64 = 1
    var expectedVersion: UInt64 = 1
    /// A second owner of buffers, like a socket's pending writes.
    var kept: [ByteBuffer] = []
    let pool = BufferPool()

    init(side: SessionSide, plan: SimulationPlan, opens: Int, random: SeededGenerator) {
        self.side = side
        self.plan = plan
        self.opensLeft = opens
        self.random = random
        self.session = Session(side: side, configuration: plan.configuration, now: Instant(nanoseconds: 0))
    }

    var isQuiet: Bool { self.opensLeft == 0 && self.live.isEmpty }

    // MARK: Local programs

    func act(peer: SimulatedEnd, now: Instant) throws {
        if self.opensLeft > 0, self.random.chance(5) { self.openOne(now: now) }
        if self.nextVersion < 30, self.random.chance(2) { self.sendControl() }
        if self.random.chance(20) { self.kept.removeAll() }
        if self.random.chance(60) { self.spoilFreeBuffer() }
        let onlyStalledLeft = self.hasOnlyStalled(peer: peer) && peer.hasOnlyStalled(peer: self)
        for stream in self.live where self.random.chance(40) {
            self.act(on: stream, mayTake: !stream.isStalled || onlyStalledLeft, now: now)
        }
        self.live.removeAll { $0.isOver }
    }

    /// Every remaining stream has a stalled reader at one end, so those readers must now read.
    private func hasOnlyStalled(peer: SimulatedEnd) -> Bool {
        self.opensLeft == 0 && self.live.allSatisfy { $0.isStalled || peer.streams[$0.id]?.isStalled == true }
    }

    private func openOne(now: Instant) {
        self.opensLeft -= 1
        let open = Open(
            destination: .service("s\(self.random.int(0...9))"), isRelayed: self.random.chance(50),
            source: "\(self.side) \(self.opensLeft)")
        guard let id = try? self.session.open(open) else { return }
        self.addStream(id, open, phase: .opening, now: now)
    }

    func addStream(_ id: StreamID, _ open: Open, phase: SimulatedStream.Phase, now: Instant) {
        let most = self.plan.largestStream
        let stream = SimulatedStream(
            id: id, open: open, isOpenedHere: phase == .opening, phase: phase,
            answerAt: now + self.random.microseconds(0...5_000),
            toSend: self.random.pick([0, self.random.int(0...50), self.random.int(0...most / 8), self.random.int(0...most)]),
            resetAfter: self.random.chance(10) ? self.random.int(0...most / 2) : nil, isStalled: self.random.chance(10))
        self.streams[id] = stream
        self.live.append(stream)
    }

    private func sendControl() {
        self.session.send(.register(Register(version: self.nextVersion, exposures: [])))
        self.nextVersion += 1
    }

    private func act(on stream: SimulatedStream, mayTake: Bool, now: Instant) {
        if stream.phase == .answering, now >= stream.answerAt { self.answer(stream) }
        guard stream.phase != .over else { return }
        if let after = stream.resetAfter, stream.received + stream.sent >= after, self.random.chance(30) {
            return self.reset(stream)
        }
        if stream.isReadPending { self.readSource(stream) }
        // A closing socket is read to EOF, whether or not the session asks.
        if stream.phase == .open, stream.mayReadUnasked, self.random.chance(2) {
            stream.mayReadUnasked = false
            for _ in 0..<3 { self.readSource(stream) }
        }
        if stream.sent == stream.toSend, !stream.isFinished, self.random.chance(50), stream.phase != .answering {
            stream.isFinished = true
            self.session.finish(stream.id)
        }
        if mayTake, stream.unconsumed > 0 {
            let count = self.random.chance(40) ? stream.unconsumed : self.random.int(1...stream.unconsumed)
            stream.unconsumed -= count
            self.session.consumed(stream.id, count)
        }
    }

    private func answer(_ stream: SimulatedStream) {
        if self.random.chance(12) {
            stream.refusal = Refusal(self.random.pick(RefusalCode.allCases), "no \(stream.id)")
            stream.phase = .over
            self.session.refuse(stream.id, stream.refusal ?? Refusal(.other, ""))
        } else {
            stream.phase = .open
            stream.wasOpened = true
            self.session.opened(stream.id)
        }
    }

    private func reset(_ stream: SimulatedStream) {
        stream.resetCode = self.random.pick(ResetCode.allCases)
        stream.phase = .over
        self.session.reset(stream.id, stream.resetCode ?? .other)
    }

    private func readSource(_ stream: SimulatedStream) {
        let count = min(stream.toSend - stream.sent, self.random.int(1...self.plan.largestRead))
        guard count > 0, !stream.isFinished else { return }
        stream.isReadPending = false
        let bytes = Pattern.bytes(stream: stream.id, sender: self.side, offset: stream.sent, count: count)
        stream.sent += count
        self.session.send(stream.id, self.dressed(bytes), pool: self.pool)
    }

    /// The same bytes in any kind of buffer that a source might supply: with or without room for a header, unique or shared,
    /// oversized or reused.
    private func dressed(_ bytes: ByteBuffer) -> ByteBuffer {
        switch self.random.int(0...6) {
        case 0: return bytes
        case 1: return bytes.copied()
        case 2: return bytes.copied(headroom: self.random.int(1...20))
        case 3:
            self.kept.append(bytes.copied(headroom: 8))
            return self.kept[self.kept.count - 1]
        case 4:
            var large = ByteBufferAllocator().buffer(capacity: bytes.readableBytes * 6 + 8)
            large.moveWriterIndex(to: 8)
            large.moveReaderIndex(to: 8)
            large.writeImmutableBuffer(bytes)
            return large
        default:
            var used = self.pool.buffer(capacity: bytes.readableBytes + 8)
            used.reserveHeadroom(8)
            used.writeImmutableBuffer(bytes)
            return used
        }
    }

    /// Overwrites a released buffer, which must not affect any data still to be sent.
    private func spoilFreeBuffer() {
        var buffer = self.pool.buffer(capacity: 16 << self.random.int(0...12))
        buffer.writeRepeatingByte(0xEE, count: buffer.capacity)
        self.pool.give(buffer)
    }
}

extension SimulatedStream: CustomStringConvertible {
    var description: String {
        "stream \(self.id) \(self.phase), sent \(self.sent) of \(self.toSend)\(self.isFinished ? " finished" : "")"
            + ", received \(self.received)\(self.sawFinish ? " finished" : ""), \(self.unconsumed) not taken"
    }
}
