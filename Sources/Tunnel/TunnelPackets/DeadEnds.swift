import Support
import TunnelWire

/// The servers that have said that they cannot reach a Node. Sans-IO.
///
/// A server that is cut off from the others, or has an older state, looks healthy from a worker. Only it knows what it drops.
struct DeadEnds {
    /// The server then gets another try, which costs a round trip of packets if it still fails.
    private static let memory: Duration = .seconds(30)
    /// A scan of `node_cidr` must not fill the memory.
    private static let nodeLimit: Int = 1_024

    private var expiries: [NodeAddress: [ObjectIdentifier: Instant]] = [:]
    private var nextSweep: Instant = .distantPast

    mutating func add(_ link: any PacketLink, for node: NodeAddress, now: Instant) {
        if now >= self.nextSweep {
            self.nextSweep = now + Self.memory
            self.expiries = self.expiries.mapValues { $0.filter { now < $0.value } }.filter { !$0.value.isEmpty }
        }
        guard self.expiries[node] != nil || self.expiries.count < Self.nodeLimit else { return }
        self.expiries[node, default: [:]][ObjectIdentifier(link)] = now + Self.memory
    }

    func includes(_ link: any PacketLink, for node: NodeAddress, now: Instant) -> Bool {
        self.expiries[node]?[ObjectIdentifier(link)].map { now < $0 } ?? false
    }
}

/// Lets a server tell each worker of each dead end once a second. Sans-IO.
struct DeadEndNotices {
    private struct Notice: Hashable {
        var worker: NodeAddress
        var node: NodeAddress
    }

    private static let interval: Duration = .seconds(1)
    private static let limit: Int = 4_096

    private var sent: Set<Notice> = []
    private var end: Instant = .distantPast

    mutating func admit(to worker: NodeAddress, about node: NodeAddress, now: Instant) -> Bool {
        if now >= self.end {
            self.sent = []
            self.end = now + Self.interval
        }
        return self.sent.count < Self.limit && self.sent.insert(Notice(worker: worker, node: node)).inserted
    }
}
