import Support

/// Decides when a session whose link is forwarded tries to reach its server directly again. Sans-IO.
///
/// A dial that gets no connection costs nothing, and is repeated at the same pace. One that is answered costs a TLS handshake,
/// and behind a single public address never succeeds, so it doubles the delay. So does a direct link that soon goes silent,
/// because each such return stalls the streams for a heartbeat timeout.
struct DirectPathPlan: Sendable {
    private static let first = Duration.seconds(2)
    private static let longest = Duration.seconds(600)
    /// A direct link that lasts this long shows that the path works.
    private static let lasting = Duration.seconds(30)

    private var ceiling = Self.first
    private var directSince: Instant?

    /// The time until the next attempt.
    func delay(using rng: inout some RandomNumberGenerator) -> Duration {
        self.ceiling * Double.random(in: 0.5...1, using: &rng)
    }

    mutating func linkedDirectly(now: Instant) { self.directSince = now }

    mutating func lost(now: Instant, isSilent: Bool) {
        guard let since = self.directSince else { return }
        self.directSince = nil
        if isSilent, now - since < Self.lasting { self.slowDown() } else { self.ceiling = Self.first }
    }

    mutating func attemptFailed(wasAnswered: Bool) { if wasAnswered { self.slowDown() } }

    private mutating func slowDown() { self.ceiling = min(self.ceiling * 2, Self.longest) }
}
