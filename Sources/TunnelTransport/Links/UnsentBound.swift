import Support
import TunnelSession

/// How much the kernel may hold unsent on a link (TCP_NOTSENT_LOWAT): five milliseconds at the rate that was measured
/// while the link was full, so that a frame that becomes urgent does not wait behind many that do not.
struct UnsentBound {
    /// In bytes.
    static let range = 8_192...131_072
    private static let horizon = 0.005
    private static let window = Duration.milliseconds(250)
    /// After that a measurement says nothing any more. Long, because a slow link is not faster for being little used; what was only
    /// a stall shows sooner than that.
    private static let memory = Duration.seconds(600)

    private(set) var bytes = Self.range.upperBound

    /// Bytes a second, measured while the link was full; nil: it never was.
    private var rate: Double?
    private var ratedAt: Instant?

    /// Whether a whole buffer of 64 KiB passes in little more than a millisecond, as far as is known.
    var isFast: Bool { (self.rate ?? .infinity) >= 50e6 }

    /// How much may wait in the process, before the kernel: writing stops above and goes on below, in bytes. On a fast link one full
    /// buffer is more; on a slow one it is a TLS record at most.
    var queue: ClosedRange<Int> {
        let most = self.isFast ? 64_512 : min(self.bytes / 2, 16_384)
        return most / 2...most
    }

    /// When the link took no more, until it does again.
    private var fullSince: Instant?
    /// What the link has taken since it was last full, in bytes.
    private var refill = 0
    /// How long it was full since the last measurement, and how many bytes filled it again each time.
    private var fullTime = Duration.zero
    private var fullBytes = 0
    private var measured: Instant?

    /// The link takes bytes again.
    mutating func drained(now: Instant) {
        guard let fullSince = self.fullSince else { return }
        self.fullTime += now - fullSince
        self.fullSince = nil
    }

    /// `count` bytes were written; `isFull` says whether the link takes more. Returns the bound when it differs much from the
    /// last one, or `isFast` does.
    mutating func wrote(_ count: Int, isFull: Bool, now: Instant) -> Int? {
        self.drained(now: now)
        self.refill += count
        if isFull {
            self.fullSince = now
            // What fills a link is no more than it holds. The rest has passed unhindered, and says nothing of the time in which it was full.
            self.fullBytes += min(self.refill, self.bytes)
            self.refill = 0
        }
        guard let measured = self.measured else {
            self.measured = now
            return nil
        }
        guard now - measured >= Self.window else { return nil }
        defer { (self.fullBytes, self.fullTime, self.measured) = (0, .zero, now) }
        // One that was hardly ever full could be faster than what it was given.
        guard self.fullTime >= Self.window / 10 else {
            let seen = Double(self.fullBytes + self.refill) / (now - measured).inSeconds
            self.refill = 0
            return seen > self.rate ?? .infinity ? self.adapt(to: seen) : self.forget(now: now)
        }
        self.ratedAt = now
        return self.adapt(to: Double(self.fullBytes) / self.fullTime.inSeconds)
    }

    /// While the link was kept waiting, the kernel has sent all it had: the link is faster than it was thought to be. After a stall a
    /// fast one has its full bound again within some five turns. Returns the new bound.
    ///
    /// - Parameters:
    ///   - path: a slow link runs dry too, when a whole congestion window is acknowledged at once. It is no faster for that.
    ///   - limit: the rate that the link is paced at, in bytes a second. It is not faster than that: this process was late.
    mutating func ranDry(on path: PathSample? = nil, pacedAt limit: Int? = nil) -> Int? {
        guard let rate = self.rate else { return nil }
        let doubled = 2 * max(rate, Double(self.bytes) / Self.horizon)
        let possible = max(rate, path?.highestRate ?? .infinity)
        return self.adapt(to: min(doubled, possible, limit.map(Double.init) ?? .infinity))
    }

    /// How long so many bytes take, as far as is known; a second at most.
    func time(for count: Int) -> Duration { .nanoseconds(Int64(min(Double(max(0, count)) / (self.rate ?? .infinity), 1) * 1e9)) }

    private mutating func forget(now: Instant) -> Int? {
        guard let ratedAt = self.ratedAt, now - ratedAt >= Self.memory else { return nil }
        (self.rate, self.ratedAt) = (nil, nil)
        self.bytes = Self.range.upperBound
        return self.bytes
    }

    private mutating func adapt(to rate: Double) -> Int? {
        let wasFast = self.isFast
        self.rate = rate
        let wanted = Int(min(max(rate * Self.horizon, Double(Self.range.lowerBound)), Double(Self.range.upperBound)).rounded())
        guard abs(wanted - self.bytes) > self.bytes / 4 || self.isFast != wasFast else { return nil }
        self.bytes = wanted
        return wanted
    }
}
