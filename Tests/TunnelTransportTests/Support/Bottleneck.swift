import Support

@testable import TunnelTransport

/// A link that always has bytes to send, and a router on its way: a fluid model in steps of a millisecond.
///
/// TCP is taken to keep `window` bytes under way where the pacer lets it, and hears of everything one round trip late.
struct Bottleneck {
    /// In bytes a second.
    var capacity: Double
    /// In bytes.
    var window: Double
    /// What another sender keeps in the router's queue, in bytes.
    var foreignBytes = 0.0
    /// Delay that has nothing to do with the queue, in milliseconds, by the millisecond.
    var jitter: (Int) -> Double = { _ in 0 }
    var pacer = Pacer()

    private let roundTrip: Int
    private var step = 0
    private var (sent, queued) = (0.0, 0.0)
    /// By the millisecond: bytes that have passed the router, and milliseconds that they waited there.
    private var passed: [(bytes: Double, delay: Double)]

    /// - Parameter roundTrip: in milliseconds.
    init(megabits: Double, roundTrip: Int) {
        self.capacity = megabits * 125_000
        self.roundTrip = roundTrip
        self.window = self.capacity * Double(roundTrip + 200) / 1_000
        self.passed = Array(repeating: (0, 0), count: roundTrip)
    }

    var now: Instant { Instant(nanoseconds: Int64(self.step) * 1_000_000) }

    /// Returns which share of the capacity the link had, and the longest wait in the queue in milliseconds.
    @discardableResult
    mutating func run(seconds: Int) -> (share: Double, delay: Double) {
        let before = self.sent - self.queued
        for _ in 0..<seconds * 1_000 { self.advance() }
        let delays = self.passed.suffix(seconds * 1_000).map(\.delay)
        return ((self.sent - self.queued - before) / self.capacity / Double(seconds), delays.max() ?? 0)
    }

    private mutating func advance() {
        let heard = self.passed[self.step]
        let rate = self.pacer.limit.map(Double.init) ?? 2 * self.capacity
        let fresh = max(0, min(rate / 1_000, self.window - (self.sent - heard.bytes)))
        self.sent += fresh
        self.queued += fresh
        self.queued -= min(self.queued, self.capacity / 1_000 * self.queued / max(1, self.queued + self.foreignBytes))
        self.passed.append((self.sent - self.queued, (self.queued + self.foreignBytes) / self.capacity * 1_000))
        self.step += 1
        let sample = PathSample(
            roundTrip: .milliseconds(Double(self.roundTrip) + heard.delay + self.jitter(self.step)),
            shortestRoundTrip: .milliseconds(self.roundTrip), delivered: Int(heard.bytes) / 1_448 * 1_448, segment: 1_448,
            congestionWindow: .max)
        self.pacer.wrote(isFull: true, now: self.now) { sample }
    }
}
