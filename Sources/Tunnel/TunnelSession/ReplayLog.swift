import DequeModule
import NIOCore
import TunnelWire

/// The frames that were sent but not acknowledged, and the position from which a new link continues.
///
/// `acknowledged ≤ sent`; both count bytes of sequenced frames since the session began.
struct ReplayLog: Sendable {
    struct Entry: Sendable {
        /// One whole frame.
        var frame: ByteBuffer
        /// The value of `sent` after this frame.
        var end: UInt64
        var isControl: Bool
    }

    private(set) var sent: UInt64 = 0
    private(set) var acknowledged: UInt64 = 0
    /// Memory that the kept frames pin, in bytes.
    private(set) var footprint = 0
    /// Bytes of control frames among them.
    private(set) var controlBytes = 0
    private var entries: Deque<Entry> = []
    /// The next entry to replay; nil when everything has been sent on the current link.
    private var cursor: Int?
    /// Bytes of the entry at `cursor` that the peer already has.
    private var cursorOffset = 0

    /// Bytes sent and not acknowledged.
    var unacknowledged: UInt64 { self.sent - self.acknowledged }

    /// Whether frames wait to be replayed.
    var isReplaying: Bool { self.cursor != nil }

    /// Whether the peer has only the start of a frame, so its rest must be sent first.
    var mustFinishFrame: Bool { self.cursorOffset > 0 }

    mutating func append(_ frame: ByteBuffer, isControl: Bool) {
        self.sent += UInt64(frame.readableBytes)
        self.footprint += frame.storageCapacity
        if isControl { self.controlBytes += frame.readableBytes }
        self.entries.append(Entry(frame: frame, end: self.sent, isControl: isControl))
    }

    /// Drops the acknowledged frames, passing each buffer to `release`.
    mutating func acknowledge(_ count: UInt64, release: (ByteBuffer) -> Void) throws(WireError) {
        guard count >= self.acknowledged, count <= self.sent else {
            throw WireError(.impossibleCount, "\(count) acknowledged of \(self.acknowledged)...\(self.sent)")
        }
        self.acknowledged = count
        while let first = self.entries.first, first.end <= count {
            self.entries.removeFirst()
            self.footprint -= first.frame.storageCapacity
            if first.isControl { self.controlBytes -= first.frame.readableBytes }
            self.retreatCursor()
            release(first.frame)
        }
    }

    /// Starts the replay for a new link, on which the peer reported `count` bytes received.
    mutating func rewind(to count: UInt64) throws(WireError) {
        try self.acknowledge(count) { _ in }
        guard let first = self.entries.first else {
            self.cursor = nil
            self.cursorOffset = 0
            return
        }
        let start = first.end - UInt64(first.frame.readableBytes)
        self.cursor = 0
        self.cursorOffset = count > start ? Int(count - start) : 0
    }

    /// The next frame, or the rest of one, to replay.
    mutating func nextReplay() -> ByteBuffer? {
        guard let index = self.cursor else { return nil }
        var frame = self.entries[index].frame
        frame.moveReaderIndex(forwardBy: self.cursorOffset)
        self.cursorOffset = 0
        self.cursor = index + 1 < self.entries.count ? index + 1 : nil
        return frame
    }

    /// Call when the link is lost.
    mutating func stopReplay() {
        self.cursor = nil
        self.cursorOffset = 0
    }

    /// Adjusts the cursor after the first entry was removed. If that was the next to replay, its rest is no longer needed.
    private mutating func retreatCursor() {
        guard let index = self.cursor else { return }
        if index > 0 {
            self.cursor = index - 1
        } else {
            self.cursorOffset = 0
            if self.entries.isEmpty { self.cursor = nil }
        }
    }
}

extension ReplayLog {
    /// Restores a frozen log. `frames` are complete and end at `sent`; the first ends after `acknowledged`.
    init(sent: UInt64, acknowledged: UInt64, frames: [ByteBuffer]) {
        self.init()
        self.sent = sent - frames.reduce(0) { $0 + UInt64($1.readableBytes) }
        self.entries.reserveCapacity(frames.count)
        for frame in frames { self.append(frame, isControl: frame.frameHeader?.type != .data) }
        self.acknowledged = acknowledged
    }

    /// The unacknowledged frames, in the order they were sent.
    var frames: [ByteBuffer] { self.entries.map(\.frame) }
}
