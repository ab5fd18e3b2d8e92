import Support
import TunnelSession

/// Bounds the kernel's unsent bytes on a link (TCP_NOTSENT_LOWAT) to five milliseconds at the rate measured while the link was
/// full, so that an urgent frame does not wait behind bulk data.
struct UnsentBound {
    /// In bytes.
    static let range = 8_192...131_072
    private static let horizon = 0.005
    private static let window = Duration.milliseconds(250)
    /// When a measurement expires. Long, because a slow link does not get faster by being idle; a mere stall is detected sooner.
    private static let memory = Duration.seconds(600)

    private(set) var bytes = Self.range.upperBound

    /// Bytes per second, measured while the link was full; nil if it never was.
    private var rate: Double?
    private var ratedAt: Instant?

    /// Whether a 64 KiB buffer is sent in about a millisecond, as far as is known.
    var isFast: Bool { (self.rate ?? .infinity) >= 50e6 }

    /// The channel's write buffer watermarks, in bytes. A full buffer exceeds the high mark on a fast link; on a slow one the
    /// mark is at most one TLS record.
    var queue: ClosedRange<Int> {
        let most = self.isFast ? 64_512 : min(self.bytes / 2, 16_384)
        return most / 2...most
    }

    /// When the link became unwritable; nil while it is writable.
    private var fullSince: Instant?
    /// Bytes written since the link was last full.
    private var refill = 0
    /// How long the link was full since the last measurement, and the sum of its refills.
    private var fullTime = Duration.zero
    private var fullBytes = 0
    private var measured: Instant?

    /// Call when the link becomes writable.
    mutating func drained(now: Instant) {
        guard let fullSince = self.fullSince else { return }
        self.fullTime += now - fullSince
        self.fullSince = nil
    }

    /// Call after writing `count` bytes; `isFull` means the link is no longer writable. Returns the bound if it changed
    /// significantly, or if `isFast` changed.
    mutating func wrote(_ count: Int, isFull: Bool, now: Instant) -> Int? {
        self.drained(now: now)
        self.refill += count
        if isFull {
            self.fullSince = now
            // Count at most the link's capacity: the rest passed without blocking and is unrelated to the time it was full.
            self.fullBytes += min(self.refill, self.bytes)
            self.refill = 0
        }
        guard let measured = self.measured else {
            self.measured = now
            return nil
        }
        guard now - measured >= Self.window else { return nil }
        defer { (self.fullBytes, self.fullTime, self.measured) = (0, .zero, now) }
        // A link that was rarely full may be faster than the offered load.
        guard self.fullTime >= Self.window / 10 else {
            let seen = Double(self.fullBytes + self.refill) / (now - measured).inSeconds
            self.refill = 0
            return seen > self.rate ?? .infinity ? self.adapt(to: seen) : self.forget(now: now)
        }
        self.ratedAt = now
        return self.adapt(to: Double(self.fullBytes) / self.fullTime.inSeconds)
    }

    /// Call when the send queue emptied while writes were held back, which means the link is faster than estimated. After a
    /// stall, a fast link regains its full bound in about five calls. Returns the new bound.
    ///
    /// - Parameters:
    ///   - path: caps the estimate, because a slow link also runs dry when a whole congestion window is acknowledged at once.
    ///   - limit: the pacing rate in bytes per second. It caps the estimate too: running dry then means this process was late.
    mutating func ranDry(on path: PathSample? = nil, pacedAt limit: Int? = nil) -> Int? {
        guard let rate = self.rate else { return nil }
        let doubled = 2 * max(rate, Double(self.bytes) / Self.horizon)
        let possible = max(rate, path?.highestRate ?? .infinity)
        return self.adapt(to: min(doubled, possible, limit.map(Double.init) ?? .infinity))
    }

    /// The estimated time to send `count` bytes, at most a second.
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
