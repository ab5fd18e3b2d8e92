import Support

/// The state of a link at one moment. The counts only grow.
package struct LinkReading: Sendable {
    package var time: Instant
    /// In bytes: acknowledged by TCP at the other end, and read here.
    package var delivered: Int = 0
    package var received: Int = 0
    /// Only segments with data count.
    package var segments: Int = 0
    /// Spurious retransmissions do not count.
    package var retransmissions: Int = 0
    /// TCP's smoothed and shortest.
    package var roundTrip: Duration = .zero
    package var shortestRoundTrip: Duration = .zero
    /// In bytes per second: TCP's latest sample, or while the link has little to send, the highest since.
    package var deliveryRate: Int = 0
    /// Data waits for the network, in the socket or for room on the path.
    package var isBacklogged: Bool = false
    /// More is in flight than a delayed ACK can leave there.
    package var hasFlight: Bool = false
    package var isSendBufferFull: Bool = false
    package var isPeerWindowFull: Bool = false
    /// How often the bandwidth limit has held something back.
    package var denials: (sending: Int, receiving: Int) = (0, 0)
    /// How long the event loop has run or waited for a CPU.
    package var busyTime: Duration = .zero

    package init(time: Instant) { self.time = time }
}

extension Session {
    /// The session's part of a reading. Mutating for the same reason as `upkeep`.
    package mutating func reading(now: Instant) -> LinkReading {
        var reading = LinkReading(time: now)
        reading.received = Int(truncatingIfNeeded: self.received &+ self.unsequencedBytes.received)
        reading.isBacklogged = self.isPathFull()
        reading.denials = (self.sendRate?.denials ?? 0, (self.creditRate?.denials ?? 0) &+ (self.datagramRate?.denials ?? 0))
        return reading
    }
}
