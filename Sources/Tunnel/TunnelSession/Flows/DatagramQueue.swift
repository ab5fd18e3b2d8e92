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

    struct Arrival {
        let frame: ByteBuffer
        let flow: StreamID
        let now: Instant
        /// The frames from before then will be dropped as stale.
        let oldest: Instant
    }

    private var entries = Heap<Entry>()
    /// The tag of the last frame sent.
    private var clock: UInt64 = 0
    /// For each flow that has frames here: its highest tag, and when it last added one.
    private var lasts: [StreamID: (tag: UInt64, since: Instant)] = [:]
    /// Memory held, in bytes.
    private(set) var footprint = 0

    var isEmpty: Bool { self.entries.isEmpty }

    func holds(_ flow: StreamID) -> Bool { self.lasts[flow] != nil }

    /// Adds a frame, then drops frames until at most `limit` bytes are held. Returns how many it dropped.
    mutating func append(_ arrival: Arrival, limit: Int) -> Int {
        self.add(arrival)
        var dropped = 0
        while self.footprint > limit {
            self.dropLast()
            dropped += 1
        }
        return dropped
    }

    mutating func add(_ arrival: Arrival) {
        // A flow is not charged for a backlog that will never be sent.
        let start: UInt64? = self.lasts[arrival.flow].flatMap { $0.since < arrival.oldest ? nil : $0.tag }
        let tag: UInt64 = (start ?? self.clock) + UInt64(arrival.frame.readableBytes)
        let entry = Entry(tag: tag, flow: arrival.flow, frame: arrival.frame, since: arrival.now)
        self.lasts[arrival.flow] = (tag, arrival.now)
        self.entries.insert(entry)
        self.footprint += entry.footprint
    }

    /// Drops the end of the longest backlog.
    mutating func dropLast() {
        guard let last = self.entries.popMax() else { return }
        self.footprint -= last.footprint
        guard self.lasts[last.flow]?.tag == last.tag else { return }
        let previous = last.tag - UInt64(last.frame.readableBytes)
        self.lasts[last.flow] = previous > self.clock ? (previous, last.since) : nil
    }

    mutating func popFirst() -> Entry? {
        guard let first = self.entries.popMin() else { return nil }
        self.clock = first.tag
        self.footprint -= first.footprint
        if self.lasts[first.flow]?.tag == first.tag { self.lasts[first.flow] = nil }
        return first
    }
}

extension SessionConfiguration {
    /// A datagram or a packet that was queued before this time is stale.
    func oldestFresh(at now: Instant) -> Instant { now + (.zero - self.datagramLifetime) }

    func arrival(of frame: ByteBuffer, flow: StreamID, now: Instant) -> DatagramQueue.Arrival {
        DatagramQueue.Arrival(frame: frame, flow: flow, now: now, oldest: self.oldestFresh(at: now))
    }
}
