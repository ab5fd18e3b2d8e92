import Support
import TunnelWire

/// Decides when to send an ACK: after a number of bytes, or a delay after the first unacknowledged one.
struct AckSchedule: Sendable {
    private let bytes: UInt64
    private let delay: Duration
    private var lastSent: UInt64 = 0
    private var since: Instant?
    private var isForced = false

    init(bytes: UInt64, delay: Duration) {
        self.bytes = bytes
        self.delay = delay
    }

    /// `received` is the session's total.
    mutating func received(_ received: UInt64, now: Instant) {
        if received > self.lastSent, self.since == nil { self.since = now }
    }

    /// Whether an ACK of `received` should go out now.
    func isDue(_ received: UInt64, now: Instant) -> Bool {
        if self.isForced { return true }
        guard let since = self.since else { return false }
        return received - self.lastSent >= self.bytes || now >= since + self.delay
    }

    /// When an ACK becomes due if nothing more arrives; also nil while a due ACK waits for the link to become writable.
    var deadline: Instant? { self.isForced ? nil : self.since.map { $0 + self.delay } }

    /// Latches an ACK that is due, so that it goes out with the next write and needs no further timer.
    mutating func timePassed(_ received: UInt64, now: Instant) {
        if self.isDue(received, now: now) { self.isForced = true }
    }

    mutating func sent(_ received: UInt64) {
        self.lastSent = received
        self.since = nil
        self.isForced = false
    }

    /// The handshake exchanged the counts, which serves as an ACK.
    mutating func linkAttached(_ received: UInt64) { self.sent(received) }
}
