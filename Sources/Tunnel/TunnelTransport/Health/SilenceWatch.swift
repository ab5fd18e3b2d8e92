import Support

/// Measures how long a stream's local program has not responded. It is polled, so the data path never reads the clock.
struct SilenceWatch {
    private var first: (bytesRead: UInt64, at: Instant)?

    /// - Parameter isWaiting: a response is outstanding and the time should count.
    mutating func check(isWaiting: Bool, bytesRead: UInt64, now: Instant) -> Duration? {
        if !isWaiting { self.first = nil } else if self.first?.bytesRead != bytesRead { self.first = (bytesRead, now) }
        return self.first.map { now - $0.at }
    }
}
