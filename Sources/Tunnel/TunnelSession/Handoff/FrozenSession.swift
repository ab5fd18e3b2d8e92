import NIOCore
import Support
import TunnelWire

/// Everything that a session needs to continue in another process. The peer sees only a lost link and a resume.
///
/// State that belongs to a link or a clock is omitted: heartbeats, due ACKs, the scheduling order and rate limits.
///
/// Also omitted are **the bytes not yet written to the sockets**. A stream's `outstanding` counts the bytes delivered by `data`
/// events and not reported by `consumed`. The code that freezes the session separately saves those that the kernel has not
/// accepted (the *tail*). After the thaw the driver
/// 1. at once reports `outstanding` minus the tail's length as `consumed`, since the kernel accepted those bytes unreported;
/// 2. writes the tail before any new `data`, and reports it as `consumed` as the kernel accepts it.
///
/// A tail longer than `outstanding` is invalid; such a stream must be reset.
package struct FrozenSession: Equatable, Sendable {
    package var side: SessionSide
    /// Bytes of sequenced frames received.
    package var received: UInt64
    /// The sequenced frame of which only a part has been received.
    package var incomplete: IncompleteFrame?
    /// Bytes of sequenced frames sent, excluding replays.
    package var sent: UInt64
    /// How many of them the peer has acknowledged. May fall inside the first frame of `replay`.
    package var acknowledged: UInt64
    /// The complete frames that were sent but not acknowledged. All but DATA count as control frames.
    package var replay: [ByteBuffer]
    /// Unsent control frames, including OPENs.
    package var control: [ByteBuffer]
    package var nextStream: StreamID
    package var highestPeerStream: StreamID
    package var isDraining: Bool
    package var isPeerDraining: Bool
    /// The resume window that the peer announced.
    package var announcedWindow: Duration?
    /// This end's resume window.
    package var ownWindow: Duration?
    /// `ownWindow` has not been sent to the peer yet.
    package var isWindowUnsent: Bool
    package var resumes: Int
    package var replayedBytes: UInt64
    /// Sorted by id.
    package var streams: [Stream]

    /// The progress of a stream's opening. The raw values are part of the handoff format.
    package enum Phase: UInt8, Sendable {
        /// OPEN was sent, or is queued among the control frames.
        case opening = 1
        /// The other end is processing the OPEN.
        case accepted = 2
        /// The peer's OPEN was accepted and its target was being dialled: dial again, then call `opened` or `refuse`.
        case answering = 3
        case open = 4
    }

    package struct Stream: Equatable, Sendable {
        package var id: StreamID
        package var phase: Phase
        /// Unsent bytes from the local program, in the buffers they were read into.
        package var queued: [ByteBuffer] = []
        /// Bytes that may still be sent.
        package var sendCredit = Limits.initialCredit
        /// The receive window, in bytes.
        package var window = Limits.initialCredit
        /// Bytes that the peer may still send. The rest of the window has been consumed since the last grant.
        package var remaining = Limits.initialCredit
        /// Bytes delivered and not reported as `consumed`.
        package var outstanding = 0
        /// The local program has finished sending.
        package var isLocalFinished = false
        /// FIN was sent, or is queued among the control frames.
        package var isFinSent = false
        package var isRemoteFinished = false

        package init(id: StreamID, phase: Phase) {
            self.id = id
            self.phase = phase
        }
    }
}

/// A frozen session is invalid or inconsistent. The session is lost, and its streams must be reset.
package struct ThawError: Error, Equatable, Sendable, CustomStringConvertible {
    /// One line, printable.
    package let description: String

    init(_ fault: String) {
        self.description = PrintableText.clean("cannot restore a session, its streams are reset: \(fault)", limit: 300)
    }
}
