import DequeModule

/// Lets only so many dials be under way at a time, for a process that dials for hundreds of clients: each of them would have a
/// processor of its own, but here all handshakes share one, and begun at once none would end in time. Bound to one event loop.
package final class DialLimiter {
    private var free: Int
    private var waiting: Deque<() -> Void> = []
    /// A dial that is begun may end at once, and give its turn back from inside.
    private var isReleasing = false

    package init(_ limit: Int) { self.free = limit }

    /// Runs `dial` now, or when another has ended.
    func acquire(_ dial: @escaping () -> Void) {
        guard self.free > 0 else { return self.waiting.append(dial) }
        self.free -= 1
        dial()
    }

    /// A dial has ended.
    func release() {
        self.free += 1
        guard !self.isReleasing else { return }
        self.isReleasing = true
        while self.free > 0, let next = self.waiting.popFirst() { self.acquire(next) }
        self.isReleasing = false
    }
}
