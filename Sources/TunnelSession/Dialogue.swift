import Timing
import TunnelWire

/// A stream whose two programs take turns at once: each sends a small message as soon as it has the other's. Whatever delays one message
/// delays all that follow.
///
/// One stream is followed at a time. Many that ask now and then make no dialogue, nor does one that sends without waiting.
struct Dialogue: Sendable {
    /// A turn that takes so long ends it.
    private static let longestTurn = Duration.microseconds(500)

    private var stream: StreamID?
    private var isAnswered = false
    private var began = Moment.distantPast
    private var until = Moment.distantPast
    /// From its first message to its latest.
    private(set) var length = Duration.zero

    /// A small message went out.
    mutating func sent(on stream: StreamID, now: Moment) {
        if now >= self.until {
            (self.stream, self.began) = (stream, now)
        } else if stream != self.stream || !self.isAnswered {
            return
        }
        self.isAnswered = false
        self.length = now - self.began
        self.until = now + Self.longestTurn
    }

    /// Much in return makes it a download, whose small messages are window updates: nobody waits for those.
    mutating func received(on stream: StreamID, isSmall: Bool) {
        guard stream == self.stream else { return }
        if isSmall { self.isAnswered = true } else { self.until = .distantPast }
    }

    /// One message makes no dialogue.
    func isGoingOn(now: Moment) -> Bool { now < self.until && self.length > .zero }
}
