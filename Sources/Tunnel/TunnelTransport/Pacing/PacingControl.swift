import Support

/// Finds the rate that keeps a bottleneck busy and its queue short: slightly below the delivery rate while the queueing delay is
/// above a target, slightly above it otherwise. LEDBAT (RFC 6817) does the same with a window.
struct PacingControl {
    /// The sending rate limit, in bytes per second.
    private(set) var limit: Double
    private(set) var rounds = 0

    /// The bottleneck's smoothed capacity and its first estimate, in bytes per second.
    private var capacity: Double
    private let firstCapacity: Double
    /// Kept here because the kernel's minimum expires, after which the intended queue would look like a longer path.
    private var shortestRoundTrip: Duration
    /// The last rounds, without a gap, in which the queue was empty.
    private var emptyRounds: Int = 0

    /// Nil unless there is a standing queue worth shortening.
    ///
    /// - Parameter rate: the delivery rate of the last round, in bytes per second.
    init?(_ path: TCPSample, rate: Double) {
        // The target grows with the path, and must exceed the time that hosts wait for a CPU, which is longer at high rates.
        guard path.shortestRoundTrip >= .milliseconds(rate < 50e6 ? 1 : 40), (32e3..<1.25e9).contains(rate) else { return nil }
        self.shortestRoundTrip = path.shortestRoundTrip
        self.capacity = rate
        self.firstCapacity = rate
        self.limit = rate
        self.update(path, rate: rate)
        guard path.roundTrip - self.shortestRoundTrip > self.target(segment: path.segment) * 2 else { return nil }
    }

    /// The target queueing delay: above the jitter caused by timers, a long path and single packets. The per-packet term is
    /// larger for the slower of two links that share a bottleneck, which lets it catch up.
    private func target(segment: Int) -> Duration {
        max(.milliseconds(2), self.shortestRoundTrip / 8) + .seconds(4 * Double(segment) / self.capacity)
    }

    /// A link that has the bottleneck to itself delivers the same rate at any queue length. If its rate follows the limit
    /// instead, the delay has another cause: other senders, jitter, or a route change.
    var ownsTheQueue: Bool { abs(self.capacity / self.firstCapacity - 1) <= 0.15 }

    /// Ends a round with a delivery rate of `rate` bytes per second.
    mutating func update(_ path: TCPSample, rate: Double) {
        self.rounds += 1
        self.shortestRoundTrip = min(self.shortestRoundTrip, path.shortestRoundTrip)
        let delay = path.roundTrip - self.shortestRoundTrip
        let target = self.target(segment: path.segment)
        let isEmpty: Bool = delay <= target / 2
        // With an empty queue, a low rate only means that little was sent.
        if !isEmpty || rate > self.capacity { self.capacity += (rate - self.capacity) / 4 }
        // The kernel delivers a few percent less than the limit, so a fixed margin would never find a line that has become faster.
        self.emptyRounds = isEmpty ? self.emptyRounds + 1 : 0
        let margin: Double = Double(min(self.emptyRounds, 25)) / 100
        // A round lasts about eight targets. Correct the error over three rounds, because the effect shows one round late.
        self.limit = self.capacity * max(0.75, 1 + (1 - delay / target) / 24 + margin)
    }
}
