import Support

/// What the session's limit on data in flight means for its link.
package enum LinkLoad: Sendable {
    case open
    /// Nothing waits, but the link carries large packets, whose senders' own windows may fill a router's queue.
    case carryingBulk
    /// The session holds data back, although the socket may have room.
    case full
    /// Like `full`, but the limit is so low that the socket never becomes unwritable.
    case fullAndNarrow
}

/// Applies one `InFlightLimit` to all that fills a queue: sequenced frames, datagrams and packets.
extension Session {
    var sentBytes: UInt64 { self.replay.sent + self.unsequenced.sent }
    var deliveredBytes: UInt64 { self.replay.acknowledged + self.unsequenced.confirmed }

    /// Whether DATA, datagrams and packets have to wait. Called for every write, and mutating for the same reason as `upkeep`.
    package mutating func isPathFull() -> Bool { !self.inFlight.allowsData(unacknowledged: self.sentBytes - self.deliveredBytes) }

    package mutating func pathLoad() -> LinkLoad { !self.isPathFull() ? .open : self.inFlight.isNarrow ? .fullAndNarrow : .full }

    /// Pauses for a round trip. `takeForeignDelay` then has the result.
    package mutating func measureForeignDelay() { self.inFlight.isMeasurementWanted = true }

    /// Call when the link finds that another sender fills the queue.
    package mutating func noteContention(now: Instant) { self.inFlight.noteContention(now: now) }

    /// By how much a round trip exceeded the shortest when this session had nothing queued. Nil if there is no new measurement.
    package mutating func takeForeignDelay() -> Duration? { self.inFlight.newForeignDelay.take() }

    /// Call after an ACK or PONG, with `deliveredBytes` as it was.
    mutating func noteDelivery(since before: UInt64, now: Instant) {
        if self.inFlight.acknowledged(self.deliveredBytes, before: before, sent: self.sentBytes, now: now) {
            self.heartbeat.probe()
        }
    }

    mutating func noteSentData(now: Instant) {
        self.inFlight.sentData(sent: self.sentBytes, acknowledged: self.deliveredBytes, now: now)
    }

    mutating func noteSentUnsequenced(bytes: Int) {
        self.unsequencedBytes.sent &+= UInt64(bytes)
        guard self.configuration.isLowLatency || self.inFlight.isMeasurementWanted else { return }
        self.unsequenced.add(bytes)
        if self.unsequenced.uncovered >= self.inFlight.confirmationSpacing { self.heartbeat.probe() }
    }

    mutating func markForPing(now: Instant) -> UInt64 {
        let time = UInt64(bitPattern: now.nanoseconds)
        guard self.unsequenced.uncovered > 0 else { return time }
        defer { self.noteSentData(now: now) }
        return self.unsequenced.cover(at: time)
    }
}
