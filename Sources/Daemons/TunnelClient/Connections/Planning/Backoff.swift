/// Exponential backoff with jitter, from 100 ms to 15 s, so that a fleet that lost its server does not reconnect in lockstep.
struct Backoff: Sendable {
    private static let first = Duration.milliseconds(100)
    private static let longest = Duration.seconds(15)
    private var ceiling = Self.first

    /// The next delay: between half of the current ceiling and all of it.
    mutating func next(using rng: inout some RandomNumberGenerator) -> Duration {
        self.next(atMost: Self.longest, using: &rng)
    }

    /// The same, capped at `limit`. A capped delay does not raise the ceiling, so fast retries do not lengthen later ones.
    mutating func next(atMost limit: Duration, using rng: inout some RandomNumberGenerator) -> Duration {
        let wait = min(self.ceiling, limit) * Double.random(in: 0.5...1, using: &rng)
        if self.ceiling <= limit { self.ceiling = min(self.ceiling * 2, Self.longest) }
        return wait
    }

    mutating func reset() { self.ceiling = Self.first }
}
