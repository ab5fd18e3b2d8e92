import NIOCore
import TunnelWire

/// What would be lost, and what would not, were the session to end now.
extension Session {
    /// Whether the other end still lacks bytes, or an end, of streams that the local side may have forgotten: a program that has sent all it
    /// had is gone before the last of it has arrived. False without a link, when nobody can say how long that will take.
    package var hasUnconfirmedData: Bool {
        guard self.isAttached else { return false }
        return self.queuedFootprint > 0 || !self.unconfirmed.isEmpty
    }

    /// Streams that need the session no more: each end has sent all it had, and everything has arrived. What is left is for a local program
    /// to take.
    package func completeStreams() -> Set<StreamID> {
        let finished = Set(self.streams.lazy.filter { $0.state.isFinSent && $0.state.isRemoteFinished }.map(\.id))
        return finished.isEmpty ? [] : finished.subtracting(self.unconfirmed)
    }

    /// An ACK of all that has arrived, due or not.
    package mutating func lastAcknowledgement() -> ByteBuffer {
        self.acks.sent(self.received)
        return LinkFrames.ack(self.received)
    }

    /// Streams of which DATA or FIN is queued as a frame, or not acknowledged. Nobody waits for those that were reset.
    private var unconfirmed: Set<StreamID> {
        let frames = self.control.compactMap(\.frameHeader) + self.replay.frames.compactMap(\.frameHeader)
        let sent = Set(frames.lazy.filter { $0.type == .data || $0.type == .fin }.map(\.stream))
        return sent.subtracting(frames.lazy.filter { $0.type == .reset }.map(\.stream))
    }
}
