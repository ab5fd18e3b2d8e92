import Support

/// Finds out, by a look now and then, for how long the program at a stream's end has left something unanswered. Pure, and no clock
/// is read where the bytes pass.
struct SilenceWatch {
    private var first: (bytesRead: UInt64, at: Instant)?

    /// - Parameter isWaiting: it owes an answer, and that matters.
    mutating func check(isWaiting: Bool, bytesRead: UInt64, now: Instant) -> Duration? {
        if !isWaiting { self.first = nil } else if self.first?.bytesRead != bytesRead { self.first = (bytesRead, now) }
        return self.first.map { now - $0.at }
    }
}
