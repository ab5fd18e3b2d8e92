import Support
import TunnelWire

/// What a session contributes to its lane, which is a session of its own.
extension Session {
    /// A dead lane holds up its flows until it is suspect, which takes two intervals after the next PING.
    private static let laneHeartbeatInterval: Duration = .milliseconds(250)

    package var laneConfiguration: SessionConfiguration {
        var configuration: SessionConfiguration = self.configuration
        configuration.heartbeatInterval = min(configuration.heartbeatInterval, Self.laneHeartbeatInterval)
        configuration.idleHeartbeatInterval = configuration.heartbeatInterval
        configuration.takesSlowerHeartbeat = false
        // The lane's packets count against this session's limit.
        configuration.bandwidth = 0
        return configuration
    }

    /// Queues an edge of a move behind the packets of its flow.
    package mutating func send(_ move: FlowMove, now: Instant) {
        let arrival: DatagramQueue.Arrival = self.configuration.arrival(of: move.frame(), flow: move.flow, now: now)
        let dropped: Int = self.packets.queue.append(arrival, from: nil, limit: self.configuration.packetQueue)
        if dropped > 0 { self.packets.drops[.queueFull, default: 0] += dropped }
    }

    /// The packets that were queued before this time have arrived or been dropped: each went before the last answered PING, or
    /// was stale by then. It is mutating for the same reason as `upkeep`.
    package mutating func packetsSettled() -> Instant {
        self.answeredPing.map(self.configuration.oldestFresh) ?? .distantPast
    }

    package mutating func isResponsive(now: Instant) -> Bool { self.isAttached && !self.isSuspect(now: now) }

    package mutating func silence(now: Instant) -> Duration { now - self.heartbeat.lastHeard }

    package mutating func shortestRoundTrip() -> Duration? { self.inFlight.shortestRoundTrip }

    /// Charges a packet to the bandwidth limit. It does not wait: the main link repays the debt.
    package mutating func sentOnLane(_ packet: Packet, now: Instant) {
        self.unsequencedBytes.sent &+= UInt64(packet.frameLength)
        self.sendRate?.fill(now: now)
        self.sendRate?.spend(packet.frameLength)
    }

    /// False if it exceeds the bandwidth limit.
    package mutating func admitsFromLane(_ packet: Packet, now: Instant) -> Bool {
        self.admitsDatagram(bytes: packet.frameLength, now: now)
    }
}
