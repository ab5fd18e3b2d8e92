import Support

/// Finds the rate at which a bottleneck stays busy and its queue short: a little less than arrives while the queueing delay is above
/// a target, a little more while it is below. LEDBAT (RFC 6817) does the like with a window.
struct PacingControl {
    /// The rate that the link may send at, in bytes a second.
    private(set) var limit: Double
    /// How many rounds it has seen.
    private(set) var rounds = 0

    /// What the bottleneck carries in bytes a second, smoothed, and what it seemed to carry at first.
    private var capacity: Double
    private let firstCapacity: Double
    /// Kept here because the kernel forgets it, and would take the queue that is held on purpose for a longer path.
    private var shortestRoundTrip: Duration

    /// Nil unless a queue stands that is worth shortening.
    ///
    /// - Parameter rate: what arrived in the last round, in bytes a second.
    init?(_ path: PathSample, rate: Double) {
        // Within one site, or at such rates, delay comes from hosts that wait for a processor rather than from a router.
        guard path.shortestRoundTrip >= .milliseconds(1), (32e3..<50e6).contains(rate) else { return nil }
        self.shortestRoundTrip = path.shortestRoundTrip
        (self.capacity, self.firstCapacity, self.limit) = (rate, rate, rate)
        guard path.roundTrip - path.shortestRoundTrip > self.target(segment: path.segment) * 2 else { return nil }
        self.update(path, rate: rate)
    }

    /// The queueing delay that is aimed at: more than timers, a long path and single packets make the round trip vary by. The part
    /// that is counted in packets is longer for the slower of two links that share a bottleneck, so that it catches up.
    private func target(segment: Int) -> Duration {
        max(.milliseconds(2), self.shortestRoundTrip / 8) + .seconds(4 * Double(segment) / self.capacity)
    }

    /// A link that has the bottleneck to itself delivers the same whatever the queue's length. If its rate follows the limit instead,
    /// the delay is not of its making: other senders fill the queue, the path jitters, or it is another path by now.
    var ownsTheQueue: Bool { abs(self.capacity / self.firstCapacity - 1) <= 0.15 }

    /// A round is over, in which `rate` bytes a second have arrived.
    mutating func update(_ path: PathSample, rate: Double) {
        self.rounds += 1
        self.shortestRoundTrip = min(self.shortestRoundTrip, path.shortestRoundTrip)
        let delay = path.roundTrip - self.shortestRoundTrip
        let target = self.target(segment: path.segment)
        // With an empty queue, a low rate says only that little was sent.
        if delay > target / 2 || rate > self.capacity { self.capacity += (rate - self.capacity) / 4 }
        // A round lasts eight targets or so. The error is worked off in three, because the effect shows one round late.
        self.limit = self.capacity * max(0.75, 1 + (1 - delay / target) / 24)
    }
}
