import Timing
import TunnelWire

/// Keeps little bulk under way on a short, fast link while other streams send small messages.
///
/// On such a link the slowest part is the process at the other end. Megabytes wait in its socket, and a small message behind them,
/// which neither TCP nor the order of sending can help. Waiting for acknowledgements does, and costs throughput. So it is done only
/// while somebody gains by it, and given up for a while where it would make bulk slow.
///
/// Even one frame of bulk keeps both ends busy for longer than a message takes there and back. So during a ``Dialogue`` bulk gets no
/// more than 500 Mbit/s, about one frame in a millisecond.
struct BulkWindow: Sendable {
    /// Bulk waits while so many bytes are unacknowledged; fewer would not make the peer answer at once.
    static let bytes = AckSchedule.quickBytes
    /// The most that counts as a small message, in bytes.
    static let smallMessage = BufferPool.small
    /// For so long after a frame, more of its kind are expected.
    static let memory = Duration.milliseconds(50)

    /// A longer link cannot be kept busy with so few bytes.
    private static let longestRoundTrip = Duration.milliseconds(1)
    /// A round trip up to this length may be that of a short link whose other end was busy.
    private static let doubtfulRoundTrip = Duration.milliseconds(10)
    /// How long bulk may wait for each byte that it sends: what the byte takes at 1 Gbit/s.
    private static let nanosecondsPerByte = 8
    /// When it has waited so much longer than that, the window is lifted for `pause`.
    private static let patience = Duration.milliseconds(20)
    /// So much of the wait for one frame counts. A process that stalls once has not made the link slow.
    private static let longestWait = Self.patience / 4
    private static let pause = Duration.seconds(1)
    /// What a byte takes at 500 Mbit/s. With twice as much bulk, more than one message in a hundred waits for the program that makes it.
    private static let nanosecondsPerByteInDialogue = 16
    /// How late bulk may go on when a long dialogue has ended.
    private static let mostSlack = Duration.milliseconds(4)

    private var isLinkShort = false
    private var remeasurements = 3
    private var bulkUntil = Moment.distantPast
    private var messagesUntil = Moment.distantPast
    /// The stream of the last message.
    private var messenger: StreamID?
    private var pausedUntil = Moment.distantPast
    private var nextRequest = Moment.distantPast
    private var fullSince: Moment?
    private var excessWait = Duration.zero
    /// Since the last frame of bulk, as far as it counts.
    private var frameWait = Duration.zero
    private var dialogue = Dialogue()
    /// When the last frame of bulk would have passed at the rate of a dialogue.
    private var passedAt = Moment.distantPast

    /// When `admits` is to be asked again at the latest, while bulk waits for a dialogue.
    private(set) var deadline: Moment?

    /// One short round trip shows that the link is short; the others have waited in a queue.
    ///
    /// Returns whether to measure again at once. The first answer on a link is often slow, and by the next heartbeat bulk may have filled the
    /// queues for good.
    mutating func measured(roundTrip: Duration) -> Bool {
        if roundTrip <= Self.longestRoundTrip { self.isLinkShort = true }
        guard !self.isLinkShort, roundTrip <= Self.doubtfulRoundTrip, self.remeasurements > 0 else { return false }
        self.remeasurements -= 1
        return true
    }

    /// A DATA frame with `count` bytes of payload went out.
    mutating func sent(_ count: Int, on stream: StreamID, isBulk: Bool, now: Moment) {
        guard self.isLinkShort else { return }
        if isBulk {
            self.bulkUntil = now + Self.memory
            self.frameWait = .zero
            self.excessWait = max(.zero, self.excessWait - .nanoseconds(count * Self.nanosecondsPerByte))
            self.passedAt = now + .nanoseconds(count * Self.nanosecondsPerByteInDialogue)
        } else if count <= Self.smallMessage, now < self.bulkUntil {
            self.messagesUntil = now + Self.memory
            self.messenger = stream
            self.dialogue.sent(on: stream, now: now)
        } else if stream == self.messenger {
            // Every transfer begins with small frames.
            self.lift()
        }
    }

    /// So many bytes of DATA have come.
    mutating func received(_ count: Int, on stream: StreamID) {
        self.dialogue.received(on: stream, isSmall: count <= Self.smallMessage)
    }

    /// Bulk goes freely again, until the next message.
    mutating func lift() {
        self.messagesUntil = .distantPast
        self.messenger = nil
    }

    func isInForce(now: Moment) -> Bool { now < self.messagesUntil && now < self.bulkUntil && now >= self.pausedUntil }

    /// Whether bulk may be sent. After a no it is to be asked again when an ACK has come, and at `deadline`.
    mutating func admits(unacknowledged: UInt64, now: Moment) -> Bool {
        if let fullSince = self.fullSince { self.waited(now - fullSince, now: now) }
        let isFull = unacknowledged >= Self.bytes && self.isInForce(now: now)
        self.fullSince = isFull ? now : nil
        let isEarly = now < self.passedAt && self.dialogue.isGoingOn(now: now) && self.isInForce(now: now)
        // The next message will ask in time. A timer for every frame would cost it more than the frame does.
        self.deadline = isEarly ? self.passedAt + min(self.dialogue.length / 4, Self.mostSlack) : nil
        return !isFull && !isEarly
    }

    /// A deadline that has passed needs no timer again, whether the link takes bytes or not.
    mutating func timePassed(now: Moment) {
        if let deadline = self.deadline, now >= deadline { self.deadline = nil }
    }

    /// Whether to send QUICK_ACK now; true again well before the last one has run out.
    mutating func requestsQuickAcks(now: Moment) -> Bool {
        guard now >= self.nextRequest, self.isInForce(now: now) else { return false }
        self.nextRequest = now + AckSchedule.quickSpan / 2
        return true
    }

    private mutating func waited(_ time: Duration, now: Moment) {
        let counted = min(time, Self.longestWait - self.frameWait)
        self.frameWait += counted
        self.excessWait += counted
        guard self.excessWait >= Self.patience else { return }
        self.excessWait = .zero
        self.pausedUntil = now + Self.pause
    }
}

/// What a stream has sent in large frames since it last paused: it tells a transfer from an answer that is soon over.
struct Burst: Sendable {
    private var bytes = 0
    private var until = Moment.distantPast

    /// In bytes.
    func length(now: Moment) -> Int { now < self.until ? self.bytes : 0 }

    mutating func sent(_ count: Int, now: Moment) {
        guard count > BulkWindow.smallMessage else { return }
        self.bytes = self.length(now: now) + count
        self.until = now + BulkWindow.memory
    }
}
