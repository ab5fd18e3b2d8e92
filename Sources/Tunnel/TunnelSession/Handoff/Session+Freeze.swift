import NIOCore
import Support
import TunnelWire

extension Session {
    /// Takes a snapshot from which the session can continue elsewhere. Buffers are shared, not copied. Flows are reset.
    ///
    /// Call `detach` first, and do not use the session afterwards. One that still has a link is frozen as if the link had just
    /// been lost: bytes that were fed but not decoded are dropped, and the peer replays them.
    package func freeze() -> FrozenSession {
        var session = self
        for id in session.flows.ids { session.reset(id, .cancelled) }
        session.dropWithdrawn()
        return FrozenSession(
            side: session.side, received: session.received, incomplete: session.decoder.incomplete, sent: session.replay.sent,
            acknowledged: session.replay.acknowledged, replay: session.replay.frames, control: Array(session.control),
            nextStream: session.nextStream, highestPeerStream: session.highestPeerStream, isDraining: session.isDraining,
            isPeerDraining: session.isPeerDraining, announcedWindow: session.announcedWindow,
            ownWindow: session.ownWindow.map { max(.zero, min($0, FrozenSession.longestWindow)) },
            isWindowUnsent: session.isWindowUnsent, resumes: session.resumes, replayedBytes: session.replayedBytes,
            streams: session.streams.sorted { $0.id < $1.id }.map { FrozenSession.Stream(id: $0.id, $0.state) })
    }

    /// Restores a frozen session. It has no link, and its resume window starts at `now`.
    ///
    /// Streams with data and credit are scheduled, those with room want a read, and credit that was due is due again. Rate limits
    /// start afresh. Limits in `configuration` below what the session already holds apply only to new data and streams. For
    /// `outstanding` bytes see ``FrozenSession``.
    package init(thawing frozen: FrozenSession, configuration: SessionConfiguration, now: Instant) throws(ThawError) {
        if let fault = frozen.fault { throw ThawError(fault) }
        self.init(side: frozen.side, configuration: configuration, now: now)
        self.decoder = FrameDecoder(received: frozen.received, incomplete: frozen.incomplete)
        self.replay = ReplayLog(sent: frozen.sent, acknowledged: frozen.acknowledged, frames: frozen.replay)
        self.nextStream = frozen.nextStream
        self.highestPeerStream = frozen.highestPeerStream
        self.isDraining = frozen.isDraining
        self.isPeerDraining = frozen.isPeerDraining
        self.announcedWindow = frozen.announcedWindow
        self.ownWindow = frozen.ownWindow
        self.isWindowUnsent = frozen.isWindowUnsent
        self.resumes = frozen.resumes
        self.replayedBytes = frozen.replayedBytes
        self.streams.reserveCapacity(frozen.streams.count)
        for stream in frozen.streams { self.add(stream) }
        for frame in frozen.control { self.queueAgain(frame) }
        for stream in frozen.streams { self.wake(stream.id) }
        self.detachedAt = now
    }

    private mutating func add(_ stream: FrozenSession.Stream) {
        let state = StreamState(thawing: stream)
        self.queuedFootprint += state.outbound.footprint
        self.outstanding += state.incoming.outstanding
        self.windowGrowth += state.incoming.growth
        self.streams.add(state, as: stream.id)
    }

    private mutating func queueAgain(_ frame: ByteBuffer) {
        self.enqueueControl(frame)
        guard let header = frame.frameHeader, header.type == .open, let slot = self.streams.slot(of: header.stream) else {
            return
        }
        self.streams[slot].unsentOpen = frame.readableBytes
    }

    /// Adds the stream to the work queues that its state calls for.
    private mutating func wake(_ id: StreamID) {
        guard let slot = self.streams.slot(of: id) else { return }
        if self.streams[slot].incoming.isDue, !self.streams[slot].isRemoteFinished {
            self.streams[slot].isCreditDue = true
            self.creditDue.append(id)
        }
        self.schedule(id, at: slot)
        self.markWantsRead(id, at: slot)
        self.finishIfDrained(id, at: slot)
    }
}

extension StreamState {
    fileprivate init(thawing frozen: FrozenSession.Stream) {
        self.init(phase: Phase(frozen.phase))
        for bytes in frozen.queued where bytes.readableBytes > 0 { self.outbound.append(bytes) }
        self.sendCredit = frozen.sendCredit
        self.incoming = CreditWindow(window: frozen.window, remaining: frozen.remaining, outstanding: frozen.outstanding)
        self.isLocalFinished = frozen.isLocalFinished
        self.isFinSent = frozen.isFinSent
        self.isRemoteFinished = frozen.isRemoteFinished
    }
}

extension StreamState.Phase {
    fileprivate init(_ phase: FrozenSession.Phase) {
        switch phase {
        case .opening: self = .opening
        case .accepted: self = .accepted
        case .answering: self = .answering
        case .open: self = .open
        }
    }
}

extension FrozenSession.Stream {
    fileprivate init(id: StreamID, _ state: StreamState) {
        let phase: FrozenSession.Phase =
            switch state.phase {
            case .opening: .opening
            case .accepted: .accepted
            case .answering: .answering
            case .open: .open
            }
        self.init(id: id, phase: phase)
        self.queued = state.outbound.buffers
        self.sendCredit = state.sendCredit
        self.window = state.incoming.window
        self.remaining = state.incoming.remaining
        self.outstanding = state.incoming.outstanding
        self.isLocalFinished = state.isLocalFinished
        self.isFinSent = state.isFinSent
        self.isRemoteFinished = state.isRemoteFinished
    }
}

extension ByteBuffer {
    /// The frame header at the reader index; nil if there are too few bytes.
    var frameHeader: FrameHeader? {
        self.getInteger(at: self.readerIndex, as: UInt64.self).map { FrameHeader(packed: $0) }
    }
}
