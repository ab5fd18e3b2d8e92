import NIOCore
import TunnelWire

/// One stream as the session sees it.
struct StreamState: Sendable {
    /// How far the opening has come.
    ///
    /// ```
    /// opener:    opening → accepted → open
    /// answerer:  answering → open
    /// ```
    /// Every phase can also end at once, by REFUSED (before `open`) or RESET.
    enum Phase: Sendable, Equatable {
        /// OPEN was sent. Can transition to: accepted, open.
        case opening
        /// The other end is processing the OPEN. Can transition to: open.
        case accepted
        /// ACCEPTED was sent, the local side is being dialled. Can transition to: open.
        case answering
        /// Data flows. Final.
        case open
    }

    var phase: Phase
    /// Whether the stream carries datagrams instead of bytes.
    var isFlow = false
    /// The size of its OPEN frame while that is queued; 0 once it was sent.
    var unsentOpen = 0
    var outbound = OutboundQueue()
    /// Bytes that may still be sent.
    var sendCredit = Limits.initialCredit
    var incoming = CreditWindow()
    /// The local program will send no more; FIN follows the queued bytes.
    var isLocalFinished = false
    /// FIN was sent, or is queued among the control frames.
    var isFinSent = false
    var isRemoteFinished = false
    /// Whether it is in the scheduler's ring.
    var isScheduled = false
    /// In the list of streams whose source may be read.
    var wantsRead = false
    /// Whether the stream's source is the other half of a relay in this process.
    var isRelay = false
    /// In the list of streams that are owed credit.
    var isCreditDue = false
    /// The unused bytes of its turns.
    var deficit = 0
    /// Whether the stream's round-robin turn is unfinished, and continues at the next visit.
    var isInTurn = false

    /// Whether there are bytes that may be sent now.
    var isSendable: Bool { self.phase == .open && !self.outbound.isEmpty && self.sendCredit > 0 }

    /// Whether all bytes are sent and only FIN is left to send.
    var isFinReady: Bool { self.phase == .open && self.isLocalFinished && !self.isFinSent && self.outbound.isEmpty }

    /// Whether the stream has room for more bytes from the local program.
    var wantsSource: Bool {
        self.phase == .open && !self.isLocalFinished && self.outbound.isEmpty && self.sendCredit > 0 && !self.isFlow
    }

    /// Like `wantsSource`, but allows a few queued bytes.
    var mayReadOn: Bool {
        self.phase == .open && !self.isLocalFinished && self.outbound.bytes <= 4_096 && self.sendCredit > self.outbound.bytes
    }

    /// Both directions have finished and all data is consumed.
    var isDone: Bool { self.isFinSent && self.isRemoteFinished && self.incoming.outstanding == 0 }
}
