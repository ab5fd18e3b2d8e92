import NIOCore
import Support
import TunnelWire

/// Decodes the link's bytes into events.
extension Session {
    /// Passes in bytes from the link. Call `nextEvent` until it returns nil before feeding more.
    package mutating func feed(_ bytes: ByteBuffer, now: Instant) {
        self.heartbeat.heard(now: now)
        self.decoder.feed(bytes)
    }

    /// The next event. An error is a protocol violation by the peer: close the link and end the session.
    package mutating func nextEvent(now: Instant, pool: BufferPool? = nil) throws(WireError) -> SessionEvent? {
        while let decoded = try self.decoder.next() {
            self.acks.received(self.decoder.received, now: now)
            let event =
                switch decoded {
                case .data(let stream, let bytes): try self.onData(stream, bytes)
                case .frame(let header, let payload): try self.onFrame(header, payload, now: now, pool: pool)
                }
            if case .packet? = event { return event }
            self.hasInputToAnswer = true
            if let event { return event }
        }
        self.acks.received(self.decoder.received, now: now)
        try self.checkControlFlood()
        return nil
    }

    /// Whether what has arrived since the last call may have made a frame or a timer due. Packets alone never do.
    package mutating func takeWhetherInputNeedsAnswer() -> Bool {
        defer { self.hasInputToAnswer = false }
        return self.hasInputToAnswer || self.acks.deadline != nil
    }

    private mutating func onFrame(
        _ header: FrameHeader, _ payload: ByteBuffer, now: Instant, pool: BufferPool?
    ) throws(WireError) -> SessionEvent? {
        var payload = payload
        let id = header.stream
        guard let type = header.type else { return nil }
        switch type {
        case .open: return try self.onOpen(id, Open(reading: &payload), now: now)
        case .accepted: return try self.onAccepted(id)
        case .opened: return try self.onOpened(id)
        case .refused: return try self.onRefused(id, Refusal(reading: &payload))
        case .credit: return try self.onCredit(id, payload.readWire(UInt32.self, "credit"))
        case .fin: return try self.onFin(id)
        case .reset: return try self.onReset(id, Reset(reading: &payload))
        case .datagram: return try self.onDatagram(id, payload, now: now)
        case .packet: return self.onPacket(payload, now: now)
        case .flowMove: return .flowMove(try FlowMove(reading: &payload))
        case .ack:
            let count = try payload.readWire(UInt64.self, "count")
            let before = self.deliveredBytes
            try self.replay.acknowledge(count) { pool?.give($0) }
            self.noteDelivery(since: before, now: now)
        case .ping:
            self.pongMark = try payload.readWire(UInt64.self, "mark")
        case .pong:
            let mark = try payload.readWire(UInt64.self, "mark")
            let before = self.deliveredBytes
            if let sentAt = self.heartbeat.pongReceived(mark: mark, now: now) {
                self.inFlight.pingAnswered(sentAt: sentAt, now: now)
            }
            self.unsequenced.pongReceived(mark: mark)
            if self.deliveredBytes > before { self.noteDelivery(since: before, now: now) }
        case .heartbeat:
            if self.side == .acceptor || self.configuration.takesSlowerHeartbeat {
                self.heartbeat.adopt(try HeartbeatTiming(reading: &payload))
            }
        case .close:
            return .closed(try Close(reading: &payload))
        case .hello, .proof, .welcome:
            throw WireError(.unexpected, "a handshake frame inside a session")
        default:
            return try self.onControl(type, payload)
        }
        return nil
    }

    private mutating func onControl(_ type: FrameType, _ payload: ByteBuffer) throws(WireError) -> SessionEvent? {
        guard let message = try ControlMessage(type, payload: payload) else { return nil }
        switch message {
        case .goAway(let goAway): self.isPeerDraining = !goAway.isCalledOff
        // Only the dialer knows how long it will keep redialling, so a dialer ignores the acceptor's window.
        case .resumeWindow(let window) where self.side == .acceptor:
            self.announcedWindow = min(.milliseconds(Int64(window.milliseconds)), .seconds(3600))
        default: break
        }
        return .control(message)
    }

    // MARK: Streams

    private mutating func onData(_ id: StreamID, _ bytes: ByteBuffer) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else { return nil }
        guard self.streams[slot].phase == .open, !self.streams[slot].isRemoteFinished, !self.streams[slot].isFlow else {
            throw WireError(.unexpected, "data on stream \(id), which is not open")
        }
        guard self.streams[slot].incoming.receive(bytes.readableBytes) else {
            throw WireError(.creditExceeded, "\(bytes.readableBytes) bytes on stream \(id)")
        }
        self.outstanding += bytes.readableBytes
        return .data(id, bytes)
    }

    private mutating func onOpen(_ id: StreamID, _ open: Open, now: Instant) throws(WireError) -> SessionEvent? {
        guard !self.isOwn(id), self.streams[id] == nil, self.isNewer(id, than: self.highestPeerStream) else {
            throw WireError(.unexpected, "OPEN with stream id \(id)")
        }
        self.highestPeerStream = id
        if let refusal = self.refusalForNewStream(open.transport) {
            self.enqueueControl(refusal.frame(stream: id))
            return nil
        }
        self.streams.add(StreamState(phase: .answering), as: id)
        if open.transport == .udp { self.addFlow(id, open, now: now) }
        self.enqueueControl(StreamFrames.empty(.accepted, stream: id))
        return .open(id, open)
    }

    private func refusalForNewStream(_ transport: TransportProtocol) -> Refusal? {
        if self.isDraining { return Refusal(.draining, "this process is draining") }
        if self.pressure != .none { return Refusal(.busy, "the memory budget is nearly exhausted") }
        if transport == .tcp, self.streamCount >= self.configuration.streams {
            return Refusal(.busy, "the session has reached its limit of \(self.configuration.streams) streams")
        }
        return nil
    }

    private mutating func onAccepted(_ id: StreamID) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else { return nil }
        guard self.streams[slot].phase == .opening else { throw WireError(.unexpected, "ACCEPTED on stream \(id)") }
        self.streams[slot].phase = .accepted
        if self.streams[slot].isFlow { self.flows.answered(id) }
        return .accepted(id)
    }

    private mutating func onOpened(_ id: StreamID) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else { return nil }
        let phase = self.streams[slot].phase
        guard phase == .opening || phase == .accepted else { throw WireError(.unexpected, "OPENED on stream \(id)") }
        self.streams[slot].phase = .open
        if self.streams[slot].isFlow { self.flows.answered(id) }
        self.schedule(id, at: slot)
        self.markWantsRead(id, at: slot)
        self.finishIfDrained(id, at: slot)
        return .opened(id)
    }

    private mutating func onRefused(_ id: StreamID, _ refusal: Refusal) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else { return nil }
        let phase = self.streams[slot].phase
        guard phase == .opening || phase == .accepted else { throw WireError(.unexpected, "REFUSED on stream \(id)") }
        self.forget(id)
        return .refused(id, refusal)
    }

    private mutating func onCredit(_ id: StreamID, _ credit: UInt32) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else { return nil }
        let total = self.streams[slot].sendCredit + Int(credit)
        guard total <= Int(Int32.max) else { throw WireError(.creditExceeded, "credit of \(total) bytes on stream \(id)") }
        self.streams[slot].sendCredit = total
        self.schedule(id, at: slot)
        self.markWantsRead(id, at: slot)
        return nil
    }

    private mutating func onFin(_ id: StreamID) throws(WireError) -> SessionEvent? {
        guard let slot = try self.liveStream(id) else { return nil }
        guard self.streams[slot].phase == .open, !self.streams[slot].isRemoteFinished, !self.streams[slot].isFlow else {
            throw WireError(.unexpected, "FIN on stream \(id)")
        }
        self.streams[slot].isRemoteFinished = true
        self.forgetIfDone(id, at: slot)
        return .finished(id)
    }

    private mutating func onReset(_ id: StreamID, _ reset: Reset) throws(WireError) -> SessionEvent? {
        guard try self.liveStream(id) != nil else { return nil }
        self.forget(id)
        return .reset(id, reset.code)
    }

    // MARK: Stream ids

    /// The stream's slot; nil for a closed stream, whose frames are dropped. A stream that was never opened is a violation.
    func liveStream(_ id: StreamID) throws(WireError) -> StreamTable.Slot? {
        if let slot = self.streams.slot(of: id) { return slot }
        let isPast = self.isOwn(id) ? self.isNewer(self.nextStream, than: id) : !self.isNewer(id, than: self.highestPeerStream)
        guard isPast else { throw WireError(.unexpected, "stream \(id) was never opened") }
        return nil
    }

    func isOwn(_ id: StreamID) -> Bool { (id & 1 == 1) == (self.side == .dialer) }

    /// Serial number arithmetic (RFC 1982): ids wrap around after 2^31 streams.
    private func isNewer(_ id: StreamID, than other: StreamID) -> Bool { Int32(bitPattern: id &- other) > 0 }
}
