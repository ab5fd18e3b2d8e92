import DequeModule
import NIOCore
import Support
import TunnelWire

/// One end of a resumable, multiplexed conversation between two processes; it outlives the links that carry it.
///
/// A sans-IO state machine that is pulled: hand it bytes with `feed` and ask `nextEvent` until it has no more; ask
/// `nextWrite` for frames as long as the link is writable. A frame gets its place in the sequence only then, so what a
/// new link must repeat is only what was under way when the old one broke.
///
/// What handles DATA takes a ``BufferPool``, and allocates nothing then. Without one it does the same with new buffers.
package struct Session: Sendable {
    package let configuration: SessionConfiguration
    package let side: SessionSide

    var decoder = FrameDecoder()
    var replay = ReplayLog()
    var acks: AckSchedule
    var heartbeat: Heartbeat
    var streams = StreamTable()
    /// Streams that have something to send after they had nothing: they go before all others, for one turn.
    var fresh: Deque<StreamID> = []
    /// Streams that had a turn and wait for the next, in order. One that has sent all it had stays until its turn comes,
    /// so that nobody is fresh more often than the others have turns.
    var ring: Deque<StreamID> = []
    /// What the fresh ones have sent since a stream of the ring began a turn.
    var freshBytes = 0
    /// Control frames that are not sequenced yet.
    var control: Deque<ByteBuffer> = []
    var controlQueued = 0
    /// Streams whose OPEN is among the control frames but is not to be sent.
    var withdrawn: Set<StreamID> = []
    var creditDue: Deque<StreamID> = []
    /// Those that are given none before there is memory again.
    var postponedCredit: [StreamID] = []
    var wantingRead: Deque<StreamID> = []
    /// The same for relays.
    var relaysWantingRead: Deque<StreamID> = []
    var pongMark: UInt64?
    /// The last ACK, PING or PONG.
    var lastLinkFrame = ByteBuffer()
    var nextStream: StreamID
    var highestPeerStream: StreamID
    var detachedAt: Instant?
    /// When the window of a session without a link became shorter: it counts from then.
    var windowShortenedAt: Instant?
    var windowGrowth = 0
    var queuedFootprint = 0
    var outstanding = 0
    /// What the peer said last of its resume window.
    var announcedWindow: Duration?
    var ownWindow: Duration?
    /// What the peer is told; nil: `ownWindow`.
    var advertisedWindow: Duration?
    var isWindowUnsent = false
    var sendRate: RateLimit?
    /// Bounds what arrives by bounding the credit that is given.
    var creditRate: RateLimit?

    /// Whether a link carries the session now.
    package internal(set) var isAttached = false
    /// No new streams from the peer: this process drains.
    package internal(set) var isDraining = false
    /// No new streams to the peer: it drains.
    package internal(set) var isPeerDraining = false
    /// What a stream may send in its turn while others wait, in bytes: the driver widens it on a fast link.
    package var turn: Int
    /// What one DATA frame may carry of a stream that sends all the time, in bytes: the driver shortens it on a slow link.
    package var longestFrame = Limits.largestData
    /// How full the process's memory is; set by the driver before it calls anything else.
    package var pressure = MemoryPressure.none
    /// How many links have carried the session after the first.
    package internal(set) var resumes = 0
    /// Bytes that were sent a second time, over all resumes.
    package internal(set) var replayedBytes: UInt64 = 0

    package init(side: SessionSide, configuration: SessionConfiguration, now: Instant) {
        self.side = side
        self.configuration = configuration
        self.acks = AckSchedule(bytes: configuration.acknowledgementBytes, delay: configuration.acknowledgementDelay)
        self.heartbeat = Heartbeat(configuration, now: now)
        self.nextStream = side == .dialer ? 1 : 2
        self.highestPeerStream = 0
        self.turn = configuration.quantum
        if configuration.bandwidth > 0 {
            self.sendRate = RateLimit(bytesPerSecond: configuration.bandwidth, now: now)
            self.creditRate = self.sendRate
        }
    }

    // MARK: What it holds

    /// What its driver keeps in step with it.
    package struct Upkeep: Sendable {
        /// See ``Session/heldBytes``.
        package var heldBytes: Int
        /// See ``Session/replayBytes``.
        package var replayBytes: Int
        /// See ``Session/nextTimer``.
        package var nextTimer: Instant?
    }

    /// Asked after every pump. Mutating although it changes nothing: for a question, another module would copy the whole session
    /// out of the object that holds it.
    package mutating func upkeep() -> Upkeep {
        Upkeep(heldBytes: self.heldBytes, replayBytes: self.replayBytes, nextTimer: self.nextTimer)
    }

    /// What the heartbeat says of the link; asked after every read of it, and mutating for the same reason.
    package mutating func heartbeatStatus(now: Instant) -> (roundTrip: Duration?, isLate: Bool, answeredPing: Instant?) {
        (self.roundTrip, self.isSuspect(now: now), self.answeredPing)
    }

    /// Bytes of sequenced frames received: what a resume tells the peer.
    package var received: UInt64 { self.decoder.received }

    /// Bytes of sequenced frames sent, repeats not counted.
    package var sent: UInt64 { self.replay.sent }

    /// Memory held for this session in bytes: unacknowledged frames, queued frames and data, data not yet taken.
    package var heldBytes: Int {
        self.replay.footprint + self.controlQueued + self.queuedFootprint + self.outstanding + self.decoder.heldBytes
    }

    /// Memory pinned by frames that the peer has not acknowledged, in bytes.
    package var replayBytes: Int { self.replay.footprint }

    package var streamCount: Int { self.streams.count }

    /// The smoothed round trip of the link, nil until it is known.
    package var roundTrip: Duration? { self.heartbeat.roundTrip }

    /// The last measured round trip, once, for metrics.
    package mutating func takeRoundTripSample() -> Duration? {
        defer { self.heartbeat.sample = nil }
        return self.heartbeat.sample
    }

    /// When the last PING that was answered had been sent, nil before the first.
    package var answeredPing: Instant? { self.heartbeat.answeredPing }

    /// Sends a PING at once: somebody doubts that the other end still answers.
    package mutating func probe() {
        if self.isAttached { self.heartbeat.probe() }
    }

    /// Bytes of the link came at this moment, and none that could be handed over: a part of a TLS record. After `linkSilent`; true if the
    /// link is not silent for that reason.
    package mutating func heardUnread(at instant: Instant, now: Instant) -> Bool {
        self.heartbeat.heardUnread(at: instant, now: now)
    }

    /// Whether two heartbeats went unanswered.
    package func isSuspect(now: Instant) -> Bool { self.isAttached && self.heartbeat.verdict(now: now) != .fine }

    /// How long the session waits for a new link: what the peer announced last, else the configured window.
    package var resumeWindow: Duration { self.announcedWindow ?? self.ownWindow ?? self.configuration.resumeWindow }

    /// How long this end will look for a new link from now on. The peer is told once a link carries the session.
    ///
    /// A shorter one leaves a session that waits already as long as it says, counted from now.
    ///
    /// - Parameter announced: what the peer is told instead: without a link it hears of no change, so it is told the longest.
    package mutating func setResumeWindow(_ window: Duration, announcing announced: Duration? = nil, now: Instant) {
        if self.detachedAt != nil, window < self.resumeWindow { self.windowShortenedAt = now }
        if window > self.resumeWindow { self.windowShortenedAt = nil }
        let isNews = (announced ?? window) != (self.advertisedWindow ?? self.ownWindow)
        self.ownWindow = window
        self.advertisedWindow = announced
        self.isWindowUnsent = self.isWindowUnsent || isNews
        if self.isAttached, self.isWindowUnsent { self.sendResumeWindow() }
    }

    private mutating func sendResumeWindow() {
        guard let window = self.advertisedWindow ?? self.ownWindow else { return }
        self.isWindowUnsent = false
        self.send(.resumeWindow(ResumeWindow(milliseconds: UInt32(clamping: window.wholeMilliseconds))))
    }

    // MARK: Links

    /// A link carries the session from now on. `peerReceived` is the peer's count from the handshake.
    package mutating func attach(peerReceived: UInt64, now: Instant) throws(WireError) {
        let isResume = self.detachedAt != nil
        try self.replay.rewind(to: isResume ? self.withInjectedError(peerReceived) : peerReceived)
        if isResume {
            self.resumes += 1
            self.replayedBytes += self.replay.unacknowledged
        }
        self.isAttached = true
        self.detachedAt = nil
        self.acks.linkAttached(self.received)
        self.heartbeat.linkAttached(now: now)
        if self.isWindowUnsent { self.sendResumeWindow() }
    }

    /// What the peer has received, as far as this build tells the truth.
    private func withInjectedError(_ peerReceived: UInt64) -> UInt64 {
        #if FAULTS
        let error = self.configuration.resumeError
        if error > 0 { return min(peerReceived + UInt64(error), self.replay.sent) }
        if error < 0 { return max(peerReceived - min(peerReceived, UInt64(-error)), self.replay.acknowledged) }
        #endif
        return peerReceived
    }

    /// The link is gone; streams stay.
    package mutating func detach(now: Instant) {
        guard self.isAttached else { return }
        self.isAttached = false
        self.detachedAt = now
        self.windowShortenedAt = nil
        self.decoder.linkLost()
        self.replay.stopReplay()
        self.pongMark = nil
    }

    // MARK: Time

    /// When a session without a link is given up.
    private var resumeDeadline: Instant? {
        self.detachedAt.map { max($0, self.windowShortenedAt ?? $0) + self.resumeWindow }
    }

    /// When `onTimer` should be called next. After it was called this lies in the future, unless it said that something is over.
    package var nextTimer: Instant? {
        if let resumeDeadline = self.resumeDeadline { return resumeDeadline }
        guard self.isAttached else { return nil }
        let beat = self.heartbeat.deadline(hasStreams: !self.streams.isEmpty)
        let sending = self.scheduledStreams == 0 ? nil : self.sendRate?.opensAt
        let crediting = self.creditDue.isEmpty && self.postponedCredit.isEmpty ? nil : self.creditRate?.opensAt
        return Instant.earlier(beat, Instant.earlier(self.acks.deadline, Instant.earlier(sending, crediting)))
    }

    /// Time has passed. Afterwards `nextWrite` may have something.
    package mutating func onTimer(now: Instant) -> TimerEvent? {
        if let resumeDeadline = self.resumeDeadline { return now >= resumeDeadline ? .resumeExpired : nil }
        guard self.isAttached else { return nil }
        self.acks.timePassed(self.received, now: now)
        self.sendRate?.fill(now: now)
        self.creditRate?.fill(now: now)
        self.heartbeat.timePassed(now: now, hasStreams: !self.streams.isEmpty)
        return self.heartbeat.verdict(now: now) == .silent ? .linkSilent : nil
    }

    // MARK: Control

    /// Queues a message about the session itself.
    package mutating func send(_ message: ControlMessage) {
        switch message {
        case .services: self.dropUnsent(.services)
        case .peers: self.dropUnsent(.peers)
        default: break
        }
        self.enqueueControl(message.frame())
    }

    /// Each message of these types replaces the one before. Without a link there may be many.
    private mutating func dropUnsent(_ type: FrameType) {
        var dropped = 0
        self.control.removeAll { frame in
            guard frame.frameHeader?.type == type else { return false }
            dropped += frame.readableBytes
            return true
        }
        self.controlQueued -= dropped
    }

    /// Tells the peer to open no more streams here, and refuses those it still opens.
    package mutating func drain(deadline: Duration, reason: String) {
        self.isDraining = true
        let milliseconds = UInt32(clamping: deadline.wholeMilliseconds)
        self.send(.goAway(GoAway(deadlineMilliseconds: max(1, milliseconds), reason: reason)))
    }

    /// The drain was called off: the peer may open streams again.
    package mutating func undrain() {
        guard self.isDraining else { return }
        self.isDraining = false
        self.send(.goAway(GoAway(deadlineMilliseconds: 0, reason: "the drain was called off")))
    }

    mutating func enqueueControl(_ frame: ByteBuffer) {
        self.control.append(frame)
        self.controlQueued += frame.readableBytes
    }

    /// Ends a session whose peer makes it queue control frames without end and acknowledges none.
    func checkControlFlood() throws(WireError) {
        guard self.controlBytes <= self.configuration.controlBytes else {
            throw WireError(.controlFlood, "\(self.controlBytes) bytes of control frames are unacknowledged")
        }
    }

    /// Bytes of control frames that are queued or not acknowledged.
    var controlBytes: Int { self.controlQueued + self.replay.controlBytes }
}
