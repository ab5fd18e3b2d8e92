import NIOCore
import TunnelWire

/// What would be lost if the session ended now.
extension Session {
    /// Whether the peer has yet to acknowledge DATA or FIN of some stream. That includes streams already closed here, since a
    /// program can exit before its last bytes arrive. False without a link, because the wait would be unpredictable.
    package var hasUnconfirmedData: Bool {
        guard self.isAttached else { return false }
        return self.queuedFootprint > 0 || !self.unconfirmed.isEmpty
    }

    /// Streams that no longer need the session: both ends have finished and everything has arrived. Only delivery to the local
    /// program may remain.
    package func completeStreams() -> Set<StreamID> {
        let finished = Set(self.streams.lazy.filter { $0.state.isFinSent && $0.state.isRemoteFinished }.map(\.id))
        return finished.isEmpty ? [] : finished.subtracting(self.unconfirmed)
    }

    /// An ACK of everything received, whether or not one is due.
    package mutating func lastAcknowledgement() -> ByteBuffer {
        self.acks.sent(self.received)
        return LinkFrames.ack(self.received)
    }

    /// Streams with a queued or unacknowledged DATA or FIN frame, except those that were reset.
    private var unconfirmed: Set<StreamID> {
        let frames = self.control.compactMap(\.frameHeader) + self.replay.frames.compactMap(\.frameHeader)
        let sent = Set(frames.lazy.filter { $0.type == .data || $0.type == .fin }.map(\.stream))
        return sent.subtracting(frames.lazy.filter { $0.type == .reset }.map(\.stream))
    }
}
