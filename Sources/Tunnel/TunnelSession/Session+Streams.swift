import NIOCore
import TunnelWire

/// Local operations on streams.
extension Session {
    /// Requests a stream from the peer. The outcome arrives as events: accepted, then opened or refused. For UDP, call
    /// `openFlow`.
    package mutating func open(_ open: Open) throws(Refusal) -> StreamID {
        guard !self.isPeerDraining else { throw Refusal(.draining, "the other end is draining") }
        guard self.pressure == .none else { throw Refusal(.busy, "the memory budget is nearly exhausted") }
        guard open.transport == .udp || self.streamCount < self.configuration.streams else {
            throw Refusal(.busy, "the session has reached its limit of \(self.configuration.streams) streams")
        }
        guard self.controlBytes <= self.configuration.controlBytes / 2 else {
            // Programs may keep retrying during a link outage; their OPENs must not trip the control flood limit.
            throw Refusal(.busy, "too many requests are waiting for the other end")
        }
        while self.nextStream == 0 || self.streams[self.nextStream] != nil { self.nextStream &+= 2 }
        let id = self.nextStream
        self.nextStream &+= 2
        let frame = open.frame(stream: id)
        self.streams.add(StreamState(phase: .opening, unsentOpen: frame.readableBytes), as: id)
        self.enqueueControl(frame)
        return id
    }

    /// Reports that the target of the peer's stream is connected.
    package mutating func opened(_ id: StreamID) {
        guard let slot = self.streams.slot(of: id), self.streams[slot].phase == .answering else { return }
        self.streams[slot].phase = .open
        self.enqueueControl(StreamFrames.empty(.opened, stream: id))
        self.schedule(id, at: slot)
        self.markWantsRead(id, at: slot)
        self.finishIfDrained(id, at: slot)
    }

    /// Refuses a stream that the peer opened.
    package mutating func refuse(_ id: StreamID, _ refusal: Refusal) {
        guard let stream = self.streams[id], stream.phase == .answering else { return }
        self.forget(id)
        self.enqueueControl(refusal.frame(stream: id))
    }

    /// Whether the session still knows the stream.
    package func isLive(_ id: StreamID) -> Bool { self.streams[id] != nil }

    /// Whether the stream has bytes that may be sent before its RESET: they wait only for the link, and no FIN would follow them,
    /// which the peer would take for a clean end.
    package func hasUndeliveredData(_ id: StreamID) -> Bool {
        self.streams[id].map { $0.isSendable && !$0.isLocalFinished } ?? false
    }

    /// Queues bytes from the local program; call before `finish`. A mostly empty buffer is copied, so that it is not pinned.
    ///
    /// Returns whether so little is queued that the source may be read again at once.
    @discardableResult
    package mutating func send(_ id: StreamID, _ bytes: consuming ByteBuffer, pool: BufferPool? = nil) -> Bool {
        guard bytes.readableBytes > 0, let slot = self.streams.slot(of: id) else { return false }
        guard !self.streams[slot].isLocalFinished else { return false }
        if bytes.readableBytes * 4 < bytes.storageCapacity {
            var copy = pool.buffer(capacity: Limits.frameHeader + bytes.readableBytes)
            copy.reserveHeadroom(Limits.frameHeader)
            copy.writeImmutableBuffer(bytes)
            pool?.give(bytes)
            bytes = copy
        }
        self.queuedFootprint += bytes.storageCapacity
        self.streams[slot].outbound.append(bytes)
        self.schedule(id, at: slot)
        return self.streams[slot].mayReadOn && (self.streams[slot].isRelay ? self.hasRoom : self.mayReadSources)
    }

    /// The local program will send no more on this stream.
    package mutating func finish(_ id: StreamID) {
        guard let slot = self.streams.slot(of: id), !self.streams[slot].isLocalFinished else { return }
        self.streams[slot].isLocalFinished = true
        self.finishIfDrained(id, at: slot)
    }

    /// Ends the stream at once and tells the peer.
    package mutating func reset(_ id: StreamID, _ code: ResetCode) {
        guard let stream = self.streams[id] else { return }
        self.forget(id)
        // If both ends have finished, the peer has already closed the stream; only local delivery was left.
        guard !(stream.isFinSent && stream.isRemoteFinished) else { return }
        guard stream.unsentOpen == 0 else {
            self.withdrawOpen(id, bytes: stream.unsentOpen)
            return
        }
        self.enqueueControl(Reset(code).frame(stream: id))
    }

    /// Cancels an unsent OPEN, so the peer never sees the stream. The frame is removed lazily, once half of the queue is
    /// cancelled, because searching for each would take quadratic time.
    private mutating func withdrawOpen(_ id: StreamID, bytes: Int) {
        self.controlQueued -= bytes
        self.withdrawn.insert(id)
        guard self.withdrawn.count * 2 >= self.control.count else { return }
        self.dropWithdrawn()
    }

    /// Removes the cancelled OPENs from the queue.
    mutating func dropWithdrawn() {
        guard !self.withdrawn.isEmpty else { return }
        let withdrawn = self.withdrawn
        self.control.removeAll { frame in frame.openedStream.map(withdrawn.contains) ?? false }
        self.withdrawn = []
    }

    /// The next control frame, skipping cancelled OPENs.
    mutating func nextControl() -> ByteBuffer? {
        while let frame = self.control.popFirst() {
            guard let id = frame.openedStream else { return frame }
            guard self.withdrawn.remove(id) == nil else { continue }
            if let slot = self.streams.slot(of: id) { self.streams[slot].unsentOpen = 0 }
            return frame
        }
        return nil
    }

    /// Reports that the local program has consumed `bytes` of what `data` events delivered.
    package mutating func consumed(_ id: StreamID, _ bytes: Int) {
        guard let slot = self.streams.slot(of: id) else { return }
        let before = self.streams[slot].incoming.outstanding
        let isDue = self.streams[slot].incoming.take(bytes)
        self.outstanding -= before - self.streams[slot].incoming.outstanding
        if isDue, !self.streams[slot].isCreditDue, !self.streams[slot].isRemoteFinished {
            self.streams[slot].isCreditDue = true
            self.creditDue.append(id)
        }
        self.forgetIfDone(id, at: slot)
    }

    /// The next stream whose source should be read once. Nil while there is no link or the replay buffer is full.
    ///
    /// Relays are read even when the memory budget is exhausted: their data is already held by the incoming session, and only
    /// forwarding it frees that memory.
    package mutating func nextWantingRead() -> StreamID? {
        guard self.hasRoom else { return nil }
        while let id = self.relaysWantingRead.popFirst() ?? (self.mayReadSources ? self.wantingRead.popFirst() : nil) {
            guard let slot = self.streams.slot(of: id), self.streams[slot].wantsRead else { continue }
            self.streams[slot].wantsRead = false
            if self.streams[slot].wantsSource { return id }
        }
        return nil
    }

    /// Reports that the source can now be read, so that `nextWantingRead` returns it again if it came up too early.
    package mutating func sourceIsReady(_ id: StreamID) {
        if let slot = self.streams.slot(of: id) { self.markWantsRead(id, at: slot) }
    }

    /// Marks the stream's source as a relay: a stream of another session in this process.
    package mutating func markRelay(_ id: StreamID) {
        guard let slot = self.streams.slot(of: id) else { return }
        self.streams[slot].isRelay = true
        // The stream's entry in `wantingRead` can stay: it is skipped once `wantsRead` is cleared.
        if self.streams[slot].wantsRead { self.relaysWantingRead.append(id) }
    }

    /// Whether more than one stream has data to send. Nil while none has, since busy streams are also briefly empty.
    package var isCompeting: Bool? { self.scheduledStreams == 0 ? nil : self.scheduledStreams > 1 }

    var scheduledStreams: Int { self.fresh.count + self.ring.count }

    private var hasRoom: Bool { self.isAttached && self.hasReplayRoom }

    var hasReplayRoom: Bool {
        self.replay.footprint < self.configuration.replayBuffer
            || (self.configuration.growsReplayBuffer && self.replay.footprint < min(self.longPathMemory, self.inFlight.pathBytes))
    }

    /// With the budget exhausted, a session still reads while it holds less than two full buffers, because other sessions may
    /// hold their memory indefinitely.
    private var mayReadSources: Bool {
        self.hasRoom && (self.pressure != .exhausted || self.replay.footprint + self.queuedFootprint < 2 * Limits.initialCredit)
    }

    // MARK: Bookkeeping

    mutating func schedule(_ id: StreamID, at slot: StreamTable.Slot) {
        guard !self.streams[slot].isScheduled, self.streams[slot].isSendable else { return }
        self.streams[slot].isScheduled = true
        self.fresh.append(id)
    }

    mutating func markWantsRead(_ id: StreamID, at slot: StreamTable.Slot) {
        guard !self.streams[slot].wantsRead, self.streams[slot].wantsSource else { return }
        self.streams[slot].wantsRead = true
        if self.streams[slot].isRelay { self.relaysWantingRead.append(id) } else { self.wantingRead.append(id) }
    }

    /// Queues FIN after the last byte, as a control frame so that it does not wait for room in the replay buffer. May remove the
    /// stream, which invalidates `slot`.
    mutating func finishIfDrained(_ id: StreamID, at slot: StreamTable.Slot) {
        guard self.streams[slot].isFinReady else { return }
        self.streams[slot].isFinSent = true
        self.enqueueControl(StreamFrames.empty(.fin, stream: id))
        self.forgetIfDone(id, at: slot)
    }

    mutating func forgetIfDone(_ id: StreamID, at slot: StreamTable.Slot) {
        if self.streams[slot].isDone { self.forget(id) }
    }

    /// Removes a closed stream and releases its memory accounting.
    mutating func forget(_ id: StreamID) {
        guard let stream = self.streams.remove(id) else { return }
        if stream.isFlow { self.flows.remove(id) }
        self.queuedFootprint -= stream.outbound.footprint
        self.outstanding -= stream.incoming.outstanding
        self.windowGrowth -= stream.incoming.growth
    }
}

extension ByteBuffer {
    /// The stream id if this frame is an OPEN, otherwise nil.
    fileprivate var openedStream: StreamID? {
        guard let packed = self.getInteger(at: self.readerIndex, as: UInt64.self) else { return nil }
        let header = FrameHeader(packed: packed)
        return header.type == .open ? header.stream : nil
    }
}
