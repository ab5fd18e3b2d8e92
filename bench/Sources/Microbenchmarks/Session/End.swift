import NIOCore
import OrderedCollections
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// A session with what its driver does around it (`SessionDriver`, `LinkHandler`, `StreamSocket`), without sockets.
///
/// Programs behind its streams take everything at once, and those with a source always have more. Time stands still: an ACK
/// becomes due by bytes alone, and the link's round trip is zero.
final class End {
    var session: Session
    /// How often data has arrived since `consume` was called last.
    var arrivals: Int { self.delivered.count }

    private let pool = BufferPool()
    private let sizing = ReadSizing()
    /// What each read from a source brings at most, in bytes.
    private let readBytes: Int
    private var sources: [StreamID: StreamReadAllocator] = [:]
    /// Streams whose sources are to be read; as with a socket, asking twice is asking once.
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

    /// From now on the stream's program sends without end.
    func addSource(_ id: StreamID) { self.sources[id] = StreamReadAllocator(pool: self.pool, sizing: self.sizing) }

    /// Reads once from each source that the session has asked for.
    func readSources() {
        for id in self.hungry {
            // By index: to change a value by its key allocates.
            guard let index = self.sources.index(forKey: id) else { continue }
            var buffer = self.sources.values[index].buffer(allocator: ByteBufferAllocator())
            buffer.moveWriterIndex(forwardBy: min(self.readBytes, buffer.writableBytes))
            _ = self.sources.values[index].record(actualReadBytes: buffer.readableBytes)
            self.session.send(id, buffer, pool: self.pool)
        }
        self.hungry.removeAll(keepingCapacity: true)
    }

    /// Hands over what the session has for the link; small frames travel together. Returns how many frames it was.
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

    /// Takes bytes of the link.
    func take(_ bytes: ByteBuffer) {
        self.session.feed(bytes, now: .start)
        while let event = legal({ try self.session.nextEvent(now: .start, pool: self.pool) }) {
            switch event {
            case .data(let id, let bytes): self.delivered.append((id, bytes.readableBytes))
            case .open(let id, _): self.session.opened(id)
            case .finished(let id): self.session.finish(id)
            default: break
            }
        }
    }

    /// The programs have taken what was delivered. Returns how many bytes that was.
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
