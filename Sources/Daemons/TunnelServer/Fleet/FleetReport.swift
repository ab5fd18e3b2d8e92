import NIOCore
import TunnelWire

/// A worker's session on one server.
struct WorkerLink: Equatable, Sendable {
    var isAttached: Bool
    var streams: UInt32 = 0
    /// In microseconds; 0 until it is measured.
    var roundTrip: UInt32 = 0

    /// Ignores the jitter of the round trip, which would otherwise make every heartbeat worth a report.
    func resembles(_ other: WorkerLink) -> Bool {
        let (low, high) = (Int(min(self.roundTrip, other.roundTrip)), Int(max(self.roundTrip, other.roundTrip)))
        return self.isAttached == other.isAttached && self.streams == other.streams && (low == 0) == (high == 0)
            && high - low <= max(1_000, low / 4)
    }
}

/// What a server tells a peer about the workers that have changed. Cluster message 7, on a data session.
struct FleetReport: Equatable, Sendable {
    struct Item: Equatable, Sendable {
        var name: String
        var history: WorkerHistory
        /// The worker's session on the sender, if it has one.
        var link: WorkerLink?

        /// An upper bound of its encoded size.
        var size: Int {
            self.history.traffic.keys.reduce(32 + self.name.utf8.count + self.history.version.utf8.count) {
                $0 + $1.utf8.count + 17
            } + self.history.address.utf8.count
        }
    }

    static let kind: UInt8 = 7

    /// Counts the reports to this peer. At 0 the sender begins to send every worker.
    var sequence: UInt64
    /// The sender has missed a report, and asks the receiver to begin again.
    var wantsAll = false
    var items: [Item] = []

    var message: ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeMultipleIntegers(Self.kind, self.sequence, UInt8(self.wantsAll ? 1 : 0), UInt32(self.items.count))
        for item in self.items {
            buffer.writeWireName(item.name)
            item.history.write(into: &buffer)
            buffer.writeInteger(UInt8(item.link.map { $0.isAttached ? 2 : 1 } ?? 0))
            if let link = item.link { buffer.writeMultipleIntegers(link.streams, link.roundTrip) }
        }
        return buffer
    }
}

extension FleetReport {
    init(message: ByteBuffer) throws(WireError) {
        var buffer = message
        guard try buffer.readWire(UInt8.self, "kind of message") == Self.kind else {
            throw WireError(.malformed, "not a fleet report")
        }
        self.sequence = try buffer.readWire(UInt64.self, "sequence")
        self.wantsAll = try buffer.readWire(UInt8.self, "flags") & 1 != 0
        for _ in 0..<(try buffer.readWire(UInt32.self, "worker count")) {
            var item = Item(name: try buffer.readWireName("worker"), history: try WorkerHistory(reading: &buffer))
            let state = try buffer.readWire(UInt8.self, "session state")
            if state != 0 {
                item.link = WorkerLink(
                    isAttached: state == 2, streams: try buffer.readWire(UInt32.self, "streams"),
                    roundTrip: try buffer.readWire(UInt32.self, "round trip"))
            }
            self.items.append(item)
        }
    }
}
