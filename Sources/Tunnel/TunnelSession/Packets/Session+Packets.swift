import NIOCore
import Support
import TunnelWire

/// Packets belong to no stream and are never replayed. They share the datagrams' half of a busy link.
extension Session {
    /// The queue limit while memory is low: room for the largest packet and some small ones.
    private static let leastPacketQueue = 160 << 10

    /// Queues a copy of a packet, or drops and counts it.
    package mutating func sendPacket(_ packet: Packet, isMemoryLow: Bool = false, now: Instant, pool: BufferPool? = nil) {
        let limit = isMemoryLow ? Self.leastPacketQueue : self.configuration.packetQueue
        let frame: ByteBuffer = packet.frame(in: pool.buffer(capacity: packet.frameLength))
        let arrival: DatagramQueue.Arrival = self.configuration.arrival(of: frame, flow: packet.flow, now: now)
        let dropped = self.packets.queue.append(arrival, from: PacketSender(packet), limit: limit)
        if dropped > 0 { self.packets.drops[.queueFull, default: 0] += dropped }
        self.probeIfQuiet(now: now)
    }

    /// For a link that is writable: frames the packet behind the previous ones, and so spares it the fair queue. False if packets
    /// are waiting or would have to, or if the batch is full.
    package mutating func batchPacket(_ packet: Packet, now: Instant, pool: BufferPool) -> Bool {
        guard self.packets.queue.isEmpty,
            packet.frameLength + (self.packets.batch?.frames.readableBytes ?? 0) <= self.longestFrame
        else { return false }
        if self.packets.batch == nil {
            guard self.sendRate == nil, !self.isPathFull() else { return false }
            self.packets.batch = PacketState.Batch(frames: pool.buffer(capacity: self.longestFrame), since: now)
            self.probeIfQuiet(now: now)
        }
        self.packets.batch?.append(packet)
        return true
    }

    /// Packets are not acknowledged, so only a PING shows whether the path still works.
    package mutating func probeIfQuiet(now: Instant) {
        let silence: Duration = now - self.heartbeat.lastHeard
        // The first comparison spares a busy link the arithmetic of the second.
        guard self.isAttached, !self.isProbing, silence >= HedgeDelay.shortest, silence >= self.answerTimeout else { return }
        self.packets.probedAt = now
        self.heartbeat.probe()
    }

    /// Called for every packet, and mutating for the same reason as `upkeep`.
    package mutating func packetFitness(now: Instant) -> PacketPath.Fitness {
        guard self.isAttached else { return .unlinked }
        var isSilent = false
        if self.isProbing, let probedAt = self.packets.probedAt { isSilent = now - probedAt >= self.answerTimeout }
        return isSilent || self.isSuspect(now: now) ? .silent : .ready
    }

    /// Whether packets wait for the link.
    package var hasPacketBacklog: Bool { !self.packets.queue.isEmpty }
    /// The interval that the two ends have agreed on.
    package var heartbeatInterval: Duration { self.heartbeat.interval }

    /// Nil if there were none.
    package mutating func takePacketDrops() -> [PacketDrop: Int]? {
        self.packets.drops.isEmpty ? nil : self.packets.drops.takeAll()
    }

    private var isProbing: Bool {
        guard let probedAt = self.packets.probedAt else { return false }
        return probedAt > self.heartbeat.lastHeard
    }

    /// As long as an OPEN waits before it is hedged.
    private var answerTimeout: Duration { HedgeDelay.after(self.roundTrip, unknown: .milliseconds(250)) }

    var hasUnreliableFrames: Bool { !self.datagrams.isEmpty || !self.packets.isEmpty }

    /// The next DATAGRAM or PACKET, in turns.
    mutating func nextUnreliable(now: Instant, pool: BufferPool?) -> ByteBuffer? {
        self.packets.wentLast = !self.packets.wentLast && !self.packets.isEmpty
        let frame =
            self.packets.wentLast
            ? self.nextPackets(now: now, pool: pool) ?? self.nextDatagram(now: now)
            : self.nextDatagram(now: now) ?? self.nextPackets(now: now, pool: pool)
        if let frame { self.noteSentUnsequenced(bytes: frame.readableBytes) }
        return frame
    }

    /// The pool gets the buffer back at once, and reuses it only after the link has released it.
    private mutating func nextPackets(now: Instant, pool: BufferPool?) -> ByteBuffer? {
        if let batch = self.packets.batch.take() {
            pool?.give(batch.frames)
            if now - batch.since <= self.configuration.datagramLifetime { return batch.frames }
            self.packets.drops[.stale, default: 0] += batch.count
        }
        guard !self.packets.queue.isEmpty, self.sendRate?.isOpen(now: now) ?? true else { return nil }
        let oldest: Instant = self.configuration.oldestFresh(at: now)
        while let next = self.packets.queue.popFirst(oldest: oldest) {
            pool?.give(next.frame)
            guard next.since < oldest else {
                self.sendRate?.spend(next.frame.readableBytes)
                return next.frame
            }
            self.packets.drops[.stale, default: 0] += 1
        }
        return nil
    }

    mutating func onPacket(_ payload: ByteBuffer, now: Instant) -> SessionEvent? {
        let isAdmitted = self.admitsDatagram(bytes: Limits.frameHeader + payload.readableBytes, now: now)
        if isAdmitted, let packet = Packet(payload) { return .packet(packet) }
        self.packets.drops[isAdmitted ? .malformed : .rateLimit, default: 0] += 1
        return nil
    }
}
