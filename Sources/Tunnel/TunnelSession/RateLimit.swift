import Support

/// A token bucket with a burst of a tenth of a second, at least 64 KiB.
struct RateLimit: Sendable {
    private let bytesPerSecond: Double
    private let burst: Double
    private var available: Double
    private var filledAt: Instant
    /// How often it was found closed.
    private(set) var denials: Int = 0

    init(bytesPerSecond: Int, now: Instant) {
        self.bytesPerSecond = Double(max(1, bytesPerSecond))
        self.burst = max(65_536, self.bytesPerSecond / 10)
        self.available = self.burst
        self.filledAt = now
    }

    /// Whether sending is allowed. A send may overdraw the bucket; later sends wait until the debt is repaid.
    mutating func isOpen(now: Instant) -> Bool {
        self.fill(now: now)
        if self.available <= 0 { self.denials &+= 1 }
        return self.available > 0
    }

    /// Refills the bucket. Once open it needs no timer, even if nothing can be sent yet.
    mutating func fill(now: Instant) {
        let elapsed = (now - self.filledAt).inSeconds
        guard elapsed > 0 else { return }
        self.available = min(self.burst, self.available + elapsed * self.bytesPerSecond)
        self.filledAt = now
    }

    mutating func spend(_ bytes: Int) { self.available -= Double(bytes) }

    /// When the bucket opens again; nil while it is open.
    var opensAt: Instant? {
        guard self.available <= 0 else { return nil }
        return self.filledAt + .nanoseconds(Int64((1 - self.available) / self.bytesPerSecond * 1e9) + 1)
    }
}
