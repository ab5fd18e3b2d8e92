import NIOCore
import Support

/// The timers that exist once per session. Bound to an event loop.
///
/// The event loop cancels a timer by searching all of them, which is quadratic in a fleet. This is an indexed binary heap behind a
/// single timer of the loop.
package final class TimerQueue {
    /// A reusable slot in the queue. Setting it allocates nothing.
    package final class Timer {
        fileprivate var index: Int?
        fileprivate var due = Instant.distantPast
        fileprivate var action: (() -> Void)?

        package init() {}

        /// When it fires; nil unless it is set.
        package var deadline: Instant? { self.index == nil ? nil : self.due }
    }

    private let eventLoop: any EventLoop
    private var heap: [Timer] = []
    private var wakeUp: (at: Instant, callback: NIOScheduledCallback)?
    private var isFiring = false

    package init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Sets or moves a timer. `action` is retained until it has run or the timer is cancelled.
    package func set(_ timer: Timer, at deadline: Instant, _ action: @escaping () -> Void) {
        (timer.due, timer.action) = (deadline, action)
        if timer.index == nil {
            timer.index = self.heap.count
            self.heap.append(timer)
        }
        self.restoreOrder(of: timer)
        self.scheduleWakeUp()
    }

    package func cancel(_ timer: Timer) {
        guard let index = timer.index else { return }
        self.swap(index, self.heap.count - 1)
        self.heap.removeLast()
        timer.index = nil
        if index < self.heap.count { self.restoreOrder(of: self.heap[index]) }
        timer.action = nil
    }

    private var now: Instant { Instant(nanoseconds: Int64(clamping: self.eventLoop.now.uptimeNanoseconds)) }

    /// A wake-up that is too early is left alone: waking in vain is cheaper than cancelling.
    private func scheduleWakeUp() {
        guard !self.isFiring, let due = self.heap.first?.due else { return }
        if let wakeUp = self.wakeUp, wakeUp.at <= due { return }
        self.wakeUp.take()?.callback.cancel()
        let deadline = NIODeadline.uptimeNanoseconds(UInt64(clamping: due.nanoseconds))
        // Fails only if the loop is shutting down.
        self.wakeUp = (try? self.eventLoop.assumeIsolated().scheduleCallback(at: deadline, handler: self)).map { (due, $0) }
    }

    private func restoreOrder(of timer: Timer) {
        while let index = timer.index, index > 0, timer.due < self.heap[(index - 1) / 2].due { self.swap(index, (index - 1) / 2) }
        while let index = timer.index, let child = self.earlierChild(of: index), self.heap[child].due < timer.due {
            self.swap(index, child)
        }
    }

    private func earlierChild(of index: Int) -> Int? {
        let left = 2 * index + 1
        guard left < self.heap.count else { return nil }
        return left + 1 < self.heap.count && self.heap[left + 1].due < self.heap[left].due ? left + 1 : left
    }

    private func swap(_ first: Int, _ second: Int) {
        self.heap.swapAt(first, second)
        self.heap[first].index = first
        self.heap[second].index = second
    }
}

extension TimerQueue: NIOScheduledCallbackHandler {
    /// How many timers fire before the loop reads its sockets again.
    private static let batch = 256

    package func handleScheduledCallback(eventLoop: some EventLoop) {
        let now = self.now
        // A callback that was already due could not be cancelled, and then a later one is still scheduled.
        if let wakeUp = self.wakeUp, wakeUp.at <= now { self.wakeUp = nil }
        self.isFiring = true
        var fired = 0
        while fired < Self.batch, let timer = self.heap.first, timer.due <= now {
            let action = timer.action
            self.cancel(timer)
            action?()
            fired += 1
        }
        self.isFiring = false
        self.scheduleWakeUp()
    }
}
