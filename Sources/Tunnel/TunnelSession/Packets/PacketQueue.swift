import NIOCore
import Support
import TunnelWire

/// The PACKET frames that wait for the link. It is shared in three steps: between the Nodes' own traffic and that of pods, then
/// among senders, and last among each sender's flows. So a pod gains nothing by having many flows.
///
/// The first two steps are start-time fair queueing (Goyal, 1996): whoever has been served least goes next.
struct PacketQueue: Sendable {
    private struct Sender: Sendable {
        let bucket: UInt8
        /// Its virtual time, in bytes.
        var served: UInt64
        var flows = DatagramQueue()
    }

    /// The Nodes, or the pods.
    private struct Group: Sendable {
        /// There are few, so they are searched. One without frames stays while it is ahead, or it would always be first.
        var senders: [Sender] = []
        var served: UInt64 = 0
        /// The virtual time of the sender that went last.
        var clock: UInt64 = 0
        var footprint: Int = 0

        var isEmpty: Bool { self.footprint == 0 }

        /// The index of the sender with frames that has been served least.
        var next: Int? {
            self.senders.indices.lazy.filter { !self.senders[$0].flows.isEmpty }
                .min { self.senders[$0].served < self.senders[$1].served }
        }

        mutating func index(of bucket: UInt8) -> Int {
            if let index = self.senders.firstIndex(where: { $0.bucket == bucket }) {
                self.senders[index].served = max(self.senders[index].served, self.clock)
                return index
            }
            self.senders.removeAll { [clock] in $0.flows.isEmpty && $0.served <= clock }
            self.senders.append(Sender(bucket: bucket, served: self.clock))
            return self.senders.count - 1
        }

        mutating func change<Result>(_ index: Int, _ body: (inout DatagramQueue) -> Result) -> Result {
            self.footprint -= self.senders[index].flows.footprint
            defer { self.footprint += self.senders[index].flows.footprint }
            return body(&self.senders[index].flows)
        }
    }

    /// Frames that no packet may overtake, and that have none to wait for.
    private var urgent = DatagramQueue()
    /// The Nodes come first.
    private var groups: [Group] = [Group(), Group()]
    private var clock: UInt64 = 0
    /// The sum of the groups' footprints, because every packet asks whether the queue is empty.
    private var shared: Int = 0

    var isEmpty: Bool { self.footprint == 0 }
    /// Memory held, in bytes.
    var footprint: Int { self.shared + self.urgent.footprint }

    /// Adds a frame, then drops frames until at most `limit` bytes are held. Returns how many it dropped.
    /// - Parameter sender: nil for a frame that has to follow those of its flow.
    mutating func append(_ entry: DatagramQueue.Arrival, from sender: PacketSender?, limit: Int) -> Int {
        guard let (group, index) = self.place(of: entry.flow, from: sender) else {
            return self.urgent.append(entry, limit: limit)
        }
        self.groups[group].served = max(self.groups[group].served, self.clock)
        self.change(group, index) { $0.add(entry) }
        var dropped: Int = 0
        while self.shared > limit {
            let fuller: Int = self.groups[0].footprint > self.groups[1].footprint ? 0 : 1
            let sizes: [Int] = self.groups[fuller].senders.map(\.flows.footprint)
            guard let fullest = sizes.indices.max(by: { sizes[$0] < sizes[$1] }) else { break }
            self.change(fuller, fullest) { $0.dropLast() }
            dropped += 1
        }
        return dropped
    }

    /// - Parameter oldest: a frame from before then is stale, and costs its sender nothing.
    mutating func popFirst(oldest: Instant) -> DatagramQueue.Entry? {
        if let first = self.urgent.popFirst() { return first }
        let isPodsTurn: Bool = !self.groups[1].isEmpty && self.groups[1].served < self.groups[0].served
        let group: Int = self.groups[0].isEmpty || isPodsTurn ? 1 : 0
        guard let index = self.groups[group].next, let entry = self.change(group, index, { $0.popFirst() }) else { return nil }
        guard entry.since >= oldest else { return entry }
        self.clock = self.groups[group].served
        self.groups[group].clock = self.groups[group].senders[index].served
        self.groups[group].served += UInt64(entry.frame.readableBytes)
        self.groups[group].senders[index].served += UInt64(entry.frame.readableBytes)
        return entry
    }

    private mutating func place(of flow: StreamID, from sender: PacketSender?) -> (group: Int, index: Int)? {
        if let sender {
            let group: Int = sender.isPod ? 1 : 0
            return (group, self.groups[group].index(of: sender.bucket))
        }
        for group in self.groups.indices {
            if let index = self.groups[group].senders.firstIndex(where: { $0.flows.holds(flow) }) { return (group, index) }
        }
        return nil
    }

    private mutating func change<Result>(_ group: Int, _ index: Int, _ body: (inout DatagramQueue) -> Result) -> Result {
        defer { self.shared = self.groups[0].footprint + self.groups[1].footprint }
        return self.groups[group].change(index, body)
    }
}
