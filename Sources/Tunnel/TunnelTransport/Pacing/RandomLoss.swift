import Support

/// Tells a line that loses packets at random from a queue that overflows. CUBIC is right to slow down only for the second. Sans-IO.
///
/// A queue grows before it overflows. Beside a neighbour's download, for example, the round trip rises from 230 to 320 ms, and then
/// both lose packets. A queue that many senders keep full passes for random loss, and the link then stays with BBR.
struct RandomLoss {
    /// A loss and a short round trip count for this long.
    private static let memory: Duration = .seconds(10)
    /// CUBIC gives up 30 % of its window at a loss, so the queue varies by more than this.
    private static let growth: Double = 1.15
    private static let jitter: Duration = .milliseconds(10)

    private var presentUntil: Instant = .distantPast
    private var lastLoss: Instant = .distantPast
    private var lastRoundTrip: Duration = .zero
    /// Of this period and the one before. TCP's own minimum lasts five minutes, in which a longer route would look like a queue.
    private var shortest: (current: Duration, previous: Duration, until: Instant) = (.seconds(60), .seconds(60), .distantPast)

    mutating func isPresent(after round: ConnectionEstimator.Round, now: Instant) -> Bool {
        let roundTrip: Duration = round.path.roundTrip
        // A transfer that begins beside a full queue has seen no short round trip of its own.
        if now >= self.shortest.until + Self.memory { self.shortest.current = round.path.shortestRoundTrip }
        if now >= self.shortest.until { self.shortest = (roundTrip, self.shortest.current, now + Self.memory) }
        self.shortest.current = min(self.shortest.current, roundTrip)
        // By the end of a round with a loss, the senders have already shortened the queue.
        let peak: Duration = max(roundTrip, self.lastRoundTrip)
        self.lastRoundTrip = roundTrip
        let hadQueue: Bool = peak > min(self.shortest.current, self.shortest.previous) * Self.growth + Self.jitter
        if round.hasLoss, !hadQueue {
            // A sudden delay also makes TCP retransmit once.
            if now < self.lastLoss + Self.memory { self.presentUntil = now + Self.memory }
            self.lastLoss = now
        }
        return now < self.presentUntil
    }
}
