import NIOCore
import Support
import TunnelPackets
import TunnelTransport

/// Finds out whether a link runs through this worker's own device, as it may inside another VPN. Bound to the event loop.
///
/// That VPN encrypts, so the link's bytes cannot be recognised. But while the device's packets are held back, such a link is silent.
struct LoopTest {
    /// A clean link can be late once, or lose a segment.
    private static let attempts: Int = 4
    private static let slack: Duration = .milliseconds(20)
    /// All traffic pauses for up to twice this.
    private static let longestRoundTrip: Duration = .milliseconds(450)
    private static let pause: Duration = .milliseconds(200)

    let link: SessionDriver
    let workerSwitch: WorkerSwitch
    /// Not called if the link ends first.
    let completion: (_ isLoop: Bool) -> Void

    func run(attempt: Int = 0, backoff: Backoff = Backoff(from: Self.pause, to: .seconds(60))) {
        guard !self.link.isEnded else { return }
        // The control: a link that does not answer anyway proves nothing.
        self.link.ping { result in
            guard let roundTrip = result.roundTrip, roundTrip <= Self.longestRoundTrip else {
                self.after(backoff.delay) { self.run(attempt: attempt, backoff: backoff.after(failures: 1)) }
                return
            }
            self.after(.zero) { self.pingWhileHolding(for: roundTrip * 2 + Self.slack * (1 << attempt), attempt: attempt) }
        }
    }

    private func pingWhileHolding(for time: Duration, attempt: Int) {
        guard self.workerSwitch.hold(now: .now) else {
            self.after(Self.pause) { self.run(attempt: attempt) }
            return
        }
        var isOver: Bool = false
        func finish(isAnswered: Bool) {
            guard !isOver else { return }
            isOver = true
            self.workerSwitch.release(now: .now)
            guard !self.link.isEnded else { return }
            if isAnswered || attempt + 1 == Self.attempts {
                self.completion(!isAnswered)
                return
            }
            self.after(Self.pause) { self.run(attempt: attempt + 1) }
        }
        self.after(time) { finish(isAnswered: false) }
        self.link.ping { result in self.after(.zero) { finish(isAnswered: result.roundTrip != nil) } }
    }

    /// With zero, it only leaves the link's own callback.
    private func after(_ delay: Duration, _ action: @escaping () -> Void) {
        self.link.environment.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(delay), action)
    }
}
