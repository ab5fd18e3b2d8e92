import NIOCore
import Support
import TunnelWire

/// Schedules the frames for the link.
extension Session {
    /// The next frame for a writable link; nil if there is nothing to send.
    ///
    /// In order: the rest of a frame cut off on the previous link, unsequenced frames (ACK, PONG, PING), replayed frames, control
    /// frames, credit, datagrams and packets, and finally data, round robin between streams.
    package mutating func nextWrite(now: Instant, pool: BufferPool? = nil) -> ByteBuffer? {
        guard self.isAttached else { return nil }
        if let rest = self.finishFrame() { return rest }
        if let frame = self.nextUnsequenced(now: now) { return frame }
        if self.replay.isReplaying { return self.replay.nextReplay() }
        if let frame = self.nextControl() {
            self.controlQueued -= frame.readableBytes
            return self.sequenceControl(frame)
        }
        if let frame = self.nextCredit(now: now, pool: pool) { return self.sequenceControl(frame) }
        return self.isPathFull() ? nil : self.nextPayload(now: now, pool: pool)
    }

    /// Datagrams go first, but get at most one turn ahead of DATA, so a flood takes half of the link while streams have data.
    private mutating func nextPayload(now: Instant, pool: BufferPool?) -> ByteBuffer? {
        if self.datagramLead < self.turn, let frame = self.nextUnreliable(now: now, pool: pool) {
            self.datagramLead += frame.readableBytes
            return frame
        }
        self.flowsSinceData = 0
        if let frame = self.nextData(now: now, pool: pool) {
            self.datagramLead = max(0, self.datagramLead - frame.readableBytes)
            return frame
        }
        if let frame = self.nextUnreliable(now: now, pool: pool) { return frame }
        // Unless the rate limit is what stopped them, both have sent everything and start level.
        if !self.hasUnreliableFrames, self.scheduledStreams == 0 { self.datagramLead = 0 }
        return nil
    }

    /// The rest of a frame cut off on the previous link, returned once. The peer expects it first on a new link.
    package mutating func finishFrame() -> ByteBuffer? { self.replay.mustFinishFrame ? self.replay.nextReplay() : nil }

    /// Like `finishFrame`, for a link that will not be attached and a peer that has received `count` bytes.
    package func restOfFrame(peerReceived count: UInt64) throws(WireError) -> ByteBuffer? {
        var replay = self.replay
        try replay.rewind(to: count)
        return replay.mustFinishFrame ? replay.nextReplay() : nil
    }

    private mutating func sequenceControl(_ frame: ByteBuffer) -> ByteBuffer {
        self.replay.append(frame, isControl: true)
        return frame
    }

    private mutating func nextUnsequenced(now: Instant) -> ByteBuffer? {
        if self.acks.isDue(self.received, now: now) {
            self.acks.sent(self.received)
            return self.linkFrame(.ack, self.received)
        }
        if let mark = self.pongMark {
            self.pongMark = nil
            return self.linkFrame(.pong, mark)
        }
        if self.heartbeat.isPingDue(now: now, hasStreams: !self.streams.isEmpty) {
            if let timing = self.heartbeat.takeAnnouncement() { return timing.frame() }
            self.heartbeat.pingSent(now: now)
            return self.linkFrame(.ping, self.markForPing(now: now))
        }
        return nil
    }

    /// ACK, PING and PONG are frequent and usually written before the next is due, so they share one buffer.
    private mutating func linkFrame(_ type: FrameType, _ value: UInt64) -> ByteBuffer {
        LinkFrames.write(type, value, into: &self.lastLinkFrame)
        return self.lastLinkFrame
    }

    private mutating func nextCredit(now: Instant, pool: BufferPool?) -> ByteBuffer? {
        guard self.creditRate?.isOpen(now: now) ?? true else { return nil }
        let isExhausted = self.pressure == .exhausted
        if !isExhausted, !self.postponedCredit.isEmpty {
            self.creditDue.append(contentsOf: self.postponedCredit)
            self.postponedCredit = []
        }
        while let id = self.creditDue.popFirst() {
            guard let slot = self.streams.slot(of: id) else { continue }
            // Bytes that a relay has consumed are still in memory, in the outgoing session.
            if isExhausted, self.streams[slot].isRelay {
                self.postponedCredit.append(id)
                continue
            }
            self.streams[slot].isCreditDue = false
            guard !self.streams[slot].isRemoteFinished else { continue }
            // Out of memory, grant credit only to a stream whose program has consumed everything, since its data does not pile
            // up. Granting none could deadlock two exhausted ends. The other streams become due again when they consume more.
            guard !isExhausted || self.streams[slot].incoming.outstanding == 0 else { continue }
            let before = self.streams[slot].incoming.growth
            let credit = self.streams[slot].incoming.grant(
                now: now, roundTrip: self.roundTrip, maximum: self.configuration.maximumStreamWindow,
                // Only half of the remaining room, because streams that have gone idle keep their windows.
                room: isExhausted ? 0 : max(0, (self.configuration.windowGrowth - self.windowGrowth - before) / 2),
                longPath: self.inFlight.shortestRoundTrip.map {
                    .init(shortestRoundTrip: $0, room: (self.longPathMemory - self.windowGrowth) / 2)
                })
            self.windowGrowth += self.streams[slot].incoming.growth - before
            self.creditRate?.spend(Int(credit))
            if credit > 0 { return StreamFrames.credit(credit, stream: id, in: pool.buffer(capacity: StreamFrames.creditLength)) }
        }
        return nil
    }

    /// Deficit round robin (Shreedhar and Varghese, 1995) over the streams that have data and credit. Previously idle streams go
    /// first, as in RFC 8290 (4.1 and 4.2), so that a keystroke does not wait for bulk data. A lone stream is limited only by the
    /// frame length.
    private mutating func nextData(now: Instant, pool: BufferPool?) -> ByteBuffer? {
        guard self.hasReplayRoom, self.sendRate?.isOpen(now: now) ?? true else { return nil }
        while let (id, isFresh) = self.nextInTurn() {
            guard let slot = self.streams.slot(of: id) else { continue }
            self.streams[slot].isScheduled = false
            guard self.streams[slot].isSendable else { continue }
            let isBeginning = !self.streams[slot].isInTurn
            guard let frame = self.dataFrame(id, at: slot, isFresh: isFresh, pool: pool) else { continue }
            if isFresh { self.freshBytes += frame.readableBytes } else if isBeginning { self.freshBytes = 0 }
            self.replay.append(frame, isControl: false)
            self.noteSentData(now: now)
            return frame
        }
        return nil
    }

    /// An endless supply of new streams would starve the ring, so it gets a turn after every eight quanta of fresh data.
    private mutating func nextInTurn() -> (id: StreamID, isFresh: Bool)? {
        if self.freshBytes >= 8 * self.turn, let id = self.ring.popFirst() { return (id, false) }
        if let id = self.fresh.popFirst() { return (id, true) }
        return self.ring.popFirst().map { ($0, false) }
    }

    /// A fresh stream sends its turn as one frame. A turn of the ring may take several, and fresh streams can go in between.
    private mutating func dataFrame(
        _ id: StreamID, at slot: StreamTable.Slot, isFresh: Bool, pool: BufferPool?
    ) -> ByteBuffer? {
        let isAlone = self.scheduledStreams == 0
        var limit = self.streams[slot].sendCredit
        if isAlone || !isFresh { limit = min(limit, self.longestFrame) }
        if !isAlone {
            if !self.streams[slot].isInTurn { self.streams[slot].deficit += self.turn }
            limit = min(limit, self.streams[slot].deficit)
        }
        let before = self.streams[slot].outbound.footprint
        guard let frame = self.streams[slot].outbound.nextFrame(stream: id, limit: limit, pool: pool) else { return nil }
        self.queuedFootprint += self.streams[slot].outbound.footprint - before
        let length = frame.readableBytes - Limits.frameHeader
        self.streams[slot].sendCredit -= length
        self.sendRate?.spend(length)
        self.keepTurn(id, at: slot, isAlone: isAlone, spent: length)
        self.markWantsRead(id, at: slot)
        self.finishIfDrained(id, at: slot)
        return frame
    }

    /// Moves the stream to the end of the ring, unless it has a quarter of a turn left, or enough for all its queued bytes.
    private mutating func keepTurn(
        _ id: StreamID, at slot: StreamTable.Slot, isAlone: Bool, spent: Int
    ) {
        guard self.streams[slot].isSendable else {
            self.streams[slot].deficit = 0
            self.streams[slot].isInTurn = false
            self.streams[slot].isScheduled = !isAlone
            if !isAlone { self.ring.append(id) }
            return
        }
        let deficit = isAlone ? 0 : max(0, self.streams[slot].deficit - spent)
        self.streams[slot].isScheduled = true
        self.streams[slot].deficit = deficit
        self.streams[slot].isInTurn = deficit >= max(1, min(self.turn / 4, self.streams[slot].outbound.bytes))
        if self.streams[slot].isInTurn { self.ring.prepend(id) } else { self.ring.append(id) }
    }
}
