import NIOCore
import Support
import TunnelWire

/// Flows: streams that carry datagrams. They open and end like other streams, but have no credit, no FIN and no replay.
extension Session {
    /// How many flows may be opened before DATA gets a turn. OPENs go ahead of DATA, so a flood of them would starve it.
    static let flowsPerTurn = 512
    /// The queue limit while memory is low: room for the largest datagram and a few small ones.
    static let leastDatagramQueue = 96 << 10
    /// For a flow whose target is beyond the other end. Only the end at the target knows its idle timeout, and resets the flow.
    package static let longestFlowIdleTimeout = Duration.seconds(24 * 3_600)

    package var flowCount: Int { self.flows.count }

    /// Like `open`, for an OPEN whose transport is UDP. Datagrams may be sent at once.
    package mutating func openFlow(_ open: Open, now: Instant) throws(Refusal) -> StreamID {
        guard self.flowsSinceData < Self.flowsPerTurn, self.flows.mayOpen(source: open.source) else {
            throw Refusal(.busy, "new UDP flows come faster than the link can open them")
        }
        let id = try self.open(open)
        self.flowsSinceData += 1
        self.addFlow(id, open, now: now)
        return id
    }

    /// Queues a copy of a datagram, or drops and counts it.
    ///
    /// - Parameter isMemoryLow: queue little, so that floods on many sessions do not use up the memory that streams need.
    package mutating func sendDatagram(_ id: StreamID, _ payload: ByteBuffer, isMemoryLow: Bool = false, now: Instant) {
        guard payload.readableBytes <= Limits.datagram else {
            self.datagramCounts.drop(.tooLarge)
            return
        }
        guard let slot = self.streams.slot(of: id), self.streams[slot].isFlow, self.streams[slot].phase != .answering else {
            self.datagramCounts.drop(.noFlow)
            return
        }
        self.flows.used(id, now: now)
        var frame = ByteBufferAllocator().buffer(capacity: Limits.frameHeader + payload.readableBytes)
        frame.writeInteger(FrameHeader(stream: id, type: .datagram, length: payload.readableBytes).packed)
        frame.writeImmutableBuffer(payload)
        let limit = isMemoryLow ? Self.leastDatagramQueue : self.configuration.datagramQueue
        let arrival: DatagramQueue.Arrival = self.configuration.arrival(of: frame, flow: id, now: now)
        self.datagramCounts.drop(.queueFull, self.datagrams.append(arrival, limit: limit))
    }

    package mutating func setIdleTimeout(_ timeout: Duration, ofFlow id: StreamID) { self.flows.setIdleTimeout(timeout, of: id) }

    /// Ends some flows, as at the limit. For the driver, when it runs out of sockets.
    package mutating func evictFlows() { self.end(self.flows.victims(), .evicted) }

    /// Whether flows are better off on another session. Half a second without a link leaves time for an ordinary resume. Called
    /// for every datagram, and mutating for the same reason as `upkeep`.
    package mutating func isFailing(now: Instant) -> Bool {
        if self.isPeerDraining || self.isSuspect(now: now) { return true }
        guard let detachedAt = self.detachedAt else { return false }
        return now - detachedAt >= .milliseconds(500)
    }

    /// The next flow that the session has reset by itself, whose local end must be closed.
    package mutating func nextEndedFlow() -> (id: StreamID, reason: FlowEnd)? { self.endedFlows.popFirst() }

    /// The counts since the last call; nil if they are all zero.
    package mutating func takeDatagramCounts() -> DatagramCounts? {
        guard self.datagramCounts != DatagramCounts() else { return nil }
        defer { self.datagramCounts = DatagramCounts() }
        return self.datagramCounts
    }

    // MARK: Bookkeeping

    /// Makes a new stream a flow.
    mutating func addFlow(_ id: StreamID, _ open: Open, now: Instant) {
        if self.flows.count >= self.configuration.flows { self.evictFlows() }
        guard let slot = self.streams.slot(of: id) else { return }
        self.streams[slot].isFlow = true
        let idleTimeout = self.isOwn(id) ? Self.longestFlowIdleTimeout : self.configuration.flowIdleTimeout
        self.flows.add(id, source: open.source, isOwn: self.isOwn(id), idleTimeout: idleTimeout, now: now)
    }

    mutating func expireFlows(now: Instant) { self.end(self.flows.expired(now: now), .idle) }

    private mutating func end(_ ids: [StreamID], _ reason: FlowEnd) {
        for id in ids {
            self.reset(id, .cancelled)
            self.endedFlows.append((id, reason))
        }
    }

    // MARK: The link

    /// The next DATAGRAM frame. Call only when no control frame waits, so that it follows its flow's OPEN or OPENED.
    mutating func nextDatagram(now: Instant) -> ByteBuffer? {
        guard !self.datagrams.isEmpty, self.sendRate?.isOpen(now: now) ?? true else { return nil }
        while let next = self.datagrams.popFirst() {
            if self.streams.slot(of: next.flow) == nil {
                self.datagramCounts.drop(.noFlow)
            } else if now - next.since > self.configuration.datagramLifetime {
                self.datagramCounts.drop(.stale)
            } else {
                self.datagramCounts.sent += 1
                self.sendRate?.spend(next.frame.readableBytes)
                return next.frame
            }
        }
        return nil
    }

    mutating func onDatagram(_ id: StreamID, _ payload: ByteBuffer, now: Instant) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else {
            self.datagramCounts.drop(.noFlow)
            return nil
        }
        let phase = self.streams[slot].phase
        guard self.streams[slot].isFlow, phase == .open || phase == .answering else {
            throw WireError(.unexpected, "DATAGRAM on stream \(id), which is not an open flow")
        }
        self.flows.used(id, now: now)
        guard self.admitsDatagram(bytes: Limits.frameHeader + payload.readableBytes, now: now) else {
            self.datagramCounts.drop(.rateLimit)
            return nil
        }
        self.datagramCounts.received += 1
        return .datagram(id, payload)
    }

    /// Datagrams need no credit, so a bandwidth limit drops the excess. While streams wait for credit, datagrams get half.
    mutating func admitsDatagram(bytes: Int, now: Instant) -> Bool {
        guard self.datagramRate?.isOpen(now: now) ?? true else { return false }
        self.datagramRate?.spend(self.creditDue.isEmpty ? bytes : 2 * bytes)
        self.creditRate?.fill(now: now)
        self.creditRate?.spend(bytes)
        self.unsequencedBytes.received &+= UInt64(bytes)
        return true
    }
}
