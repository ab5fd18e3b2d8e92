import HeapModule
import NIOCore
import Support
import TunnelWire

/// The DATAGRAM frames of all flows that wait for the link, in self-clocked fair queueing (Golestani, 1994).
///
/// A frame is tagged with the virtual time at which its flow would have sent it if all flows shared the link equally. The lowest
/// tag is sent first, which favours small and sparse flows. The highest, the end of the longest backlog, is dropped first.
struct DatagramQueue: Sendable {
    struct Entry: Comparable, Sendable {
        fileprivate let tag: UInt64
        let flow: StreamID
        let frame: ByteBuffer
        let since: Instant

        /// The memory it pins. The fixed part covers the bookkeeping, so that empty datagrams are bounded too.
        fileprivate var footprint: Int { self.frame.storageCapacity + 128 }

        static func < (left: Entry, right: Entry) -> Bool { (left.tag, left.flow) < (right.tag, right.flow) }
        static func == (left: Entry, right: Entry) -> Bool { (left.tag, left.flow) == (right.tag, right.flow) }
    }

    private var entries = Heap<Entry>()
    /// The tag of the last frame sent.
    private var clock: UInt64 = 0
    /// The highest tag of each flow that has frames here.
    private var lastTags: [StreamID: UInt64] = [:]
    /// Memory held, in bytes.
    private(set) var footprint = 0

    var isEmpty: Bool { self.entries.isEmpty }

    /// Adds a frame, then drops frames until at most `limit` bytes are held. Returns how many it dropped.
    mutating func append(_ frame: ByteBuffer, flow: StreamID, limit: Int, now: Instant) -> Int {
        let tag = (self.lastTags[flow] ?? self.clock) + UInt64(frame.readableBytes)
        let entry = Entry(tag: tag, flow: flow, frame: frame, since: now)
        self.lastTags[flow] = tag
        self.entries.insert(entry)
        self.footprint += entry.footprint
        var dropped = 0
        while self.footprint > limit, let last = self.entries.popMax() {
            let previous = last.tag - UInt64(last.frame.readableBytes)
            self.lastTags[last.flow] = previous > self.clock ? previous : nil
            self.footprint -= last.footprint
            dropped += 1
        }
        return dropped
    }

    mutating func popFirst() -> Entry? {
        guard let first = self.entries.popMin() else { return nil }
        self.clock = first.tag
        self.footprint -= first.footprint
        if self.lastTags[first.flow] == first.tag { self.lastTags[first.flow] = nil }
        return first
    }
}
