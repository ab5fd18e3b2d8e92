import Support
import TunnelWire

/// A stream's receive window: what the peer may still send, and how much credit it gets next.
///
/// The window starts at 64 KiB and doubles whenever half of it is consumed within two round trips, which shows that the window,
/// not the path, is the limit. One round trip would be too strict, because a window-limited sender gets credit slightly less
/// often than that. A stream never buffers more than `window` unconsumed bytes.
struct CreditWindow: Sendable {
    private(set) var window = Limits.initialCredit
    /// Bytes that the peer may still send.
    private(set) var remaining = Limits.initialCredit
    /// Bytes received but not yet consumed by the local program.
    private(set) var outstanding = 0
    /// Bytes consumed since the last grant.
    private var taken = 0
    private var lastGrant: Instant?

    /// The window's size beyond the initial credit.
    var growth: Int { self.window - Limits.initialCredit }

    /// Returns false if the peer exceeded its credit.
    mutating func receive(_ bytes: Int) -> Bool {
        guard bytes <= self.remaining else { return false }
        self.remaining -= bytes
        self.outstanding += bytes
        return true
    }

    /// Records that the local program consumed `bytes`. Returns whether credit is due.
    mutating func take(_ bytes: Int) -> Bool {
        let bytes = min(bytes, self.outstanding)
        self.outstanding -= bytes
        self.taken += bytes
        return self.isDue
    }

    /// Half the window has been consumed since the last grant.
    var isDue: Bool { self.taken >= self.window / 2 }

    /// The credit to grant now, in bytes. The window may grow by up to `room`, to at most `maximum`.
    mutating func grant(now: Instant, roundTrip: Duration?, maximum: Int, room: Int) -> UInt32 {
        if let last = self.lastGrant, now - last <= (roundTrip ?? .milliseconds(100)) * 2 {
            let larger = min(self.window * 2, maximum, self.window + room)
            if larger > self.window { self.window = larger }
        }
        self.lastGrant = now
        self.taken = 0
        let credit = max(0, self.window - self.outstanding - self.remaining)
        self.remaining += credit
        return UInt32(clamping: credit)
    }
}

extension CreditWindow {
    /// Restores a frozen window; the part that is neither `remaining` nor `outstanding` counts as consumed. The time of the last
    /// grant is unknown, so the first grant does not grow the window.
    init(window: Int, remaining: Int, outstanding: Int) {
        self.init()
        self.window = window
        self.remaining = remaining
        self.outstanding = outstanding
        self.taken = window - remaining - outstanding
    }
}
