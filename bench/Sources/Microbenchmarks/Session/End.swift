import NIOCore
import OrderedCollections
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// A session with the work of its driver (`SessionDriver`, `LinkHandler`, `StreamSocket`), but without sockets.
///
/// The programs behind its streams consume everything at once, and sources never run out. The clock is stopped, so an ACK becomes
/// due by byte count alone, and the link's round trip is zero.
final class End {
    var session: Session
    /// The number of deliveries since the last call of `consume`.
    var arrivals: Int { self.delivered.count }

    /// Those received, until their user removes them.
    var packets: [Packet] = []

    let pool = BufferPool()
    private let sizing = ReadSizing()
    /// The maximum size of a read from a source, in bytes.
    private let readBytes: Int
    private var sources: [StreamID: StreamReadAllocator] = [:]
    /// Streams whose sources are to be read; as with a socket, repeated requests are coalesced.
    private var hungry: OrderedSet<StreamID> = []
    private var delivered: [(id: StreamID, bytes: Int)] = []
    private var joined = ByteBufferAllocator().buffer(capacity: 16_384)

    init(_ side: SessionSide, configuration: SessionConfiguration, readBytes: Int) {
        self.session = Session(side: side, configuration: configuration, now: .start)
        self.readBytes = readBytes
    }

    func attach(peerReceived: UInt64) { legal { try self.session.attach(peerReceived: peerReceived, now: .start) } }

    func detach() { self.session.detach(now: .start) }

    func open() -> StreamID { legal { try self.session.open(.worker) } }

    /// Makes the stream's program send continuously.
    func addSource(_ id: StreamID) { self.sources[id] = StreamReadAllocator(pool: self.pool, sizing: self.sizing) }

    /// Reads once from each source that the session has asked for.
    func readSources() {
        for id in self.hungry {
            // Mutates by index, because mutating by key allocates.
            guard let index = self.sources.index(forKey: id) else { continue }
            var buffer = self.sources.values[index].buffer(allocator: ByteBufferAllocator())
            buffer.moveWriterIndex(forwardBy: min(self.readBytes, buffer.writableBytes))
            _ = self.sources.values[index].record(actualReadBytes: buffer.readableBytes)
            self.session.send(id, buffer, pool: self.pool)
        }
        self.hungry.removeAll(keepingCapacity: true)
    }

    /// Writes the session's pending frames to the link, coalescing small ones. Returns the number of frames.
    @discardableResult
    func pump(_ write: (ByteBuffer) -> Void) -> Int {
        var frames = 0
        // As on a fast link.
        self.session.turn = Limits.largestData
        while let frame = self.session.nextWrite(now: .start, pool: self.pool) {
            frames += 1
            if frame.readableBytes <= 2_048 {
                self.joined.writeImmutableBuffer(frame)
            } else {
                self.writeJoined(write)
                write(frame)
            }
        }
        self.writeJoined(write)
        while let id = self.session.nextWantingRead() { self.hungry.append(id) }
        return frames
    }

    private func writeJoined(_ write: (ByteBuffer) -> Void) {
        guard self.joined.readableBytes > 0 else { return }
        write(self.joined)
        self.joined.clear()
    }

    /// Receives bytes from the link.
    func take(_ bytes: ByteBuffer) {
        self.session.feed(bytes, now: .start)
        while let event = legal({ try self.session.nextEvent(now: .start, pool: self.pool) }) {
            switch event {
            case .data(let id, let bytes): self.delivered.append((id, bytes.readableBytes))
            case .open(let id, _): self.session.opened(id)
            case .finished(let id): self.session.finish(id)
            case .packet(let packet): self.packets.append(packet)
            default: break
            }
        }
    }

    /// The programs consume what was delivered. Returns the number of bytes.
    @discardableResult
    func consume() -> Int {
        var sum = 0
        for (id, bytes) in self.delivered {
            self.session.consumed(id, bytes)
            sum += bytes
        }
        self.delivered.removeAll(keepingCapacity: true)
        return sum
    }
}
