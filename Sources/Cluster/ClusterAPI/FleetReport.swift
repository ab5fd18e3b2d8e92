import NIOCore
import TunnelWire

/// A worker's session on one server.
package struct WorkerLink: Equatable, Sendable {
    package struct Details: Equatable, Sendable {
        package var toWorker: PathMeasurement?
        package var fromWorker: PathMeasurement?
        /// The worker's own.
        package var report = DaemonReport()
        /// Another server forwards the link.
        package var isForwarded = false

        package init() {}

        package var isEmpty: Bool { self == Details() }

        fileprivate func write(into buffer: inout ByteBuffer) {
            buffer.writeInteger(UInt8(flags: self.toWorker != nil, self.fromWorker != nil, self.isForwarded))
            self.toWorker?.write(into: &buffer)
            self.fromWorker?.write(into: &buffer)
            self.report.write(into: &buffer)
        }

        fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
            let flags: UInt8 = try buffer.readWire(UInt8.self, "flags")
            self.toWorker = flags & 1 == 0 ? nil : try PathMeasurement(reading: &buffer)
            self.fromWorker = flags & 2 == 0 ? nil : try PathMeasurement(reading: &buffer)
            self.report = try DaemonReport(reading: &buffer)
            self.isForwarded = flags & 4 != 0
        }
    }

    package var isAttached: Bool
    package var streams: UInt32
    /// The unit is microseconds. It is 0 until it is measured.
    package var roundTrip: UInt32
    /// Whether the link timed out, as opposed to being closed or reset.
    package var hasTimedOut: Bool = false
    package var details = Details()

    package init(isAttached: Bool, streams: UInt32 = 0, roundTrip: UInt32 = 0) {
        self.isAttached = isAttached
        self.streams = streams
        self.roundTrip = roundTrip
    }

    /// Ignores the jitter of the round trip, which would otherwise make every heartbeat worth a report.
    package func resembles(_ other: WorkerLink) -> Bool {
        let low = Int(min(self.roundTrip, other.roundTrip))
        let high = Int(max(self.roundTrip, other.roundTrip))
        return self.isAttached == other.isAttached && self.streams == other.streams && (low == 0) == (high == 0)
            && self.hasTimedOut == other.hasTimedOut && high - low <= max(1_000, low / 4) && self.details == other.details
    }
}

/// What a server tells a peer about the workers that have changed. Cluster message 7, on a data session.
package struct FleetReport: Equatable, Sendable {
    package struct Item: Equatable, Sendable {
        package var name: String
        package var history: WorkerHistory
        /// The worker's session on the sender, if it has one.
        package var link: WorkerLink?

        package init(name: String, history: WorkerHistory, link: WorkerLink? = nil) {
            self.name = name
            self.history = history
            self.link = link
        }

        fileprivate var details: WorkerLink.Details? { self.link.flatMap { $0.details.isEmpty ? nil : $0.details } }

        /// An upper bound of its encoded size.
        package var size: Int {
            self.history.traffic.keys.reduce(32 + self.name.utf8.count + self.history.version.utf8.count) {
                $0 + $1.utf8.count + 17
            } + self.history.address.utf8.count + (self.details.map { 64 + $0.report.size } ?? 0)
        }
    }

    package static let kind: UInt8 = 7

    /// Counts the reports to this peer. At 0 the sender begins to send every worker.
    package var sequence: UInt64
    /// The sender has missed a report, and asks the receiver to begin again.
    package var wantsAll = false
    package var items: [Item] = []
    /// The sender's own.
    package var own = DaemonReport()
    /// The ephemeral workers that the sender has turned away since its last report.
    package var turnedAway: [String] = []
    /// The sender's clock, in milliseconds since 1970.
    package var time: Int64?

    package init(sequence: UInt64, wantsAll: Bool = false, items: [Item] = []) {
        self.sequence = sequence
        self.wantsAll = wantsAll
        self.items = items
    }

    package var message: ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeMultipleIntegers(Self.kind, self.sequence, UInt8(self.wantsAll ? 1 : 0), UInt32(self.items.count))
        for item in self.items {
            buffer.writeWireName(item.name)
            item.history.write(into: &buffer)
            buffer.writeInteger(UInt8(item.link.map { $0.isAttached ? 2 : $0.hasTimedOut ? 3 : 1 } ?? 0))
            if let link = item.link { buffer.writeMultipleIntegers(link.streams, link.roundTrip) }
        }
        // What follows is absent from `workers.history`.
        let details: [(Int, WorkerLink.Details)] = self.items.enumerated().compactMap { index, item in
            item.details.map { (index, $0) }
        }
        let hasLaterFields: Bool = !self.turnedAway.isEmpty || self.time != nil
        guard !self.own.isEmpty || !details.isEmpty || hasLaterFields else { return buffer }
        self.own.write(into: &buffer)
        buffer.writeInteger(UInt32(details.count))
        for (index, entry) in details {
            buffer.writeInteger(UInt32(index))
            entry.write(into: &buffer)
        }
        guard hasLaterFields else { return buffer }
        buffer.writeInteger(UInt32(self.turnedAway.count))
        for name in self.turnedAway { buffer.writeWireName(name) }
        if let time { buffer.writeInteger(time) }
        return buffer
    }
}

extension FleetReport {
    package init(message: ByteBuffer) throws(WireError) {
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
                item.link?.hasTimedOut = state == 3
            }
            self.items.append(item)
        }
        guard buffer.readableBytes > 0 else { return }
        self.own = try DaemonReport(reading: &buffer)
        for _ in 0..<(try buffer.readWire(UInt32.self, "count of details")) {
            let index = Int(try buffer.readWire(UInt32.self, "index"))
            guard index < self.items.count else { throw WireError(.malformed, "details of a worker that is not listed") }
            let details = try WorkerLink.Details(reading: &buffer)
            self.items[index].link?.details = details
        }
        guard buffer.readableBytes > 0 else { return }
        for _ in 0..<(try buffer.readWire(UInt32.self, "count of refusals")) {
            self.turnedAway.append(try buffer.readWireName("worker"))
        }
        guard buffer.readableBytes > 0 else { return }
        self.time = try buffer.readWireTime()
    }
}
