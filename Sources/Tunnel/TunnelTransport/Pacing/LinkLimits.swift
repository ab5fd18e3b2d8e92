import Support
import TunnelSession

/// Derives a link's limits from its one `ConnectionEstimator`. Sans-IO.
///
/// Each limit bounds another queue: `UnsentBound` the kernel's, `Pacer` a router's, and the session's `InFlightLimit` those beyond a
/// proxy. The last measures by the session's ACKs, because TCP cannot see that far, and enters here as a `LinkLoad`.
struct LinkLimits {
    /// Whether the sending rate may be limited.
    var isPaced: Bool = true
    /// Nil if the link keeps its algorithm, because the operator has chosen it or the kernel allows no other.
    var choice: AlgorithmChoice?
    private(set) var unsent = UnsentBound()
    private var pacer = Pacer()
    private var estimator = ConnectionEstimator()

    /// The unit is bytes per second; nil means no limit.
    var pacingRate: Int? { self.pacer.limit }
    var hasChangedToCubic: Bool { self.choice?.algorithm == .cubic }

    /// Call after each write. The closures are called only when the answer matters.
    /// - Parameter siblingRate: see `UplinkRates`. It takes this link's rate.
    @discardableResult
    mutating func wrote(
        _ count: Int, isWritable: Bool, load: LinkLoad, now: Instant, unsentBytes: () -> Int, sample: () -> TCPSample?,
        siblingRate: (Double) -> Double = { _ in 0 }
    ) -> AlgorithmChoice.Actions {
        // Behind a proxy the socket has no backlog. A lower bound would then only shorten the frames, and keep the path fuller.
        let isBacklogged: Bool = !isWritable || (load == .fullAndNarrow && unsentBytes() > UnsentBound.range.lowerBound)
        self.estimator.wrote(count, isFull: isBacklogged, capacity: self.unsent.bytes, now: now)
        self.unsent.follow(self.estimator.drainRate)
        if self.estimator.endTransferIfIdle(now: now) { self.pacer.endTransfer(now: now) }
        self.choice?.endCubicIfDue(now: now)
        guard !isWritable || load != .open, let round = self.estimator.wasFull(now: now, sample: sample) else { return .init() }
        let isWaiting: Bool = !isWritable || load != .carryingBulk || unsentBytes() > UnsentBound.range.lowerBound
        var actions: AlgorithmChoice.Actions =
            self.choice?.endRound(round, isDataWaiting: isWaiting, siblingRate: siblingRate(round.rate), now: now) ?? .init()
        // With `low_latency: false` no limit on data in flight would end the slow start, and the link would displace its neighbour.
        if !self.isPaced { actions.restartsSlowStart = false }
        if self.hasChangedToCubic {
            // The delay is foreign, so a limit would not shorten it.
            self.pacer.endTransfer(now: now)
        } else if self.isPaced {
            self.pacer.endRound(round.path, rate: round.rate, receiveRate: round.receiveRate, now: now)
        }
        return actions
    }

    /// Call when the link becomes writable.
    mutating func drained(now: Instant) { self.estimator.drained(now: now) }

    /// Call when the send queue has emptied while writes were held back. After a stall, five calls restore a fast link's bound.
    mutating func ranDry(on path: TCPSample?) {
        self.estimator.ranDry(at: self.unsent.assumedRate, on: path, pacedAt: self.pacer.limit)
        self.unsent.follow(self.estimator.drainRate)
    }

    /// The estimated time to send `count` bytes, at most a second.
    func time(for count: Int) -> Duration {
        .nanoseconds(Int64(min(Double(max(0, count)) / (self.estimator.drainRate ?? .infinity), 1) * 1e9))
    }
}
