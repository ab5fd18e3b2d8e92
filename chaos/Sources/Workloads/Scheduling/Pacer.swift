import NIOCore

/// Fires at a fixed rate regardless of how long the work takes (an open loop), so that a stall affects every request that was
/// due during it and not just one. Bound to its event loop.
final class Pacer {
    private let interval: TimeAmount
    private let loop: any EventLoop
    private let fire: (_ number: Int, _ due: NIODeadline) -> Void
    private var next = 0
    private var task: Scheduled<Void>?
    private(set) var isStopped = false

    init(interval: TimeAmount, loop: any EventLoop, fire: @escaping (_ number: Int, _ due: NIODeadline) -> Void) {
        self.interval = interval
        self.loop = loop
        self.fire = fire
    }

    func start(at origin: NIODeadline = .now()) {
        guard !self.isStopped else { return }
        self.task = self.loop.assumeIsolated().scheduleTask(deadline: origin + self.interval * self.next) {
            // Catch up if the event loop was late.
            let now = NIODeadline.now()
            while !self.isStopped, origin + self.interval * self.next <= now {
                self.fire(self.next, origin + self.interval * self.next)
                self.next += 1
            }
            self.start(at: origin)
        }
    }

    func stop() {
        self.isStopped = true
        self.task?.cancel()
    }
}
