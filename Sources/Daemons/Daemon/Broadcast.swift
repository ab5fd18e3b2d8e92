import Synchronization

/// Tells subscribers of a component's changes, so that it need not know those that are made after it.
///
/// `Broadcast` is not an `AsyncSequence`, because a sender relies on the change being in effect when `send` returns: a revoked
/// token must be gone from the listener before the sessions that it has admitted are ended.
package final class Broadcast<Change: Sendable>: Sendable {
    package struct Subscription: Sendable {
        fileprivate let number: Int
        fileprivate let handler: @Sendable (Change) -> Void
    }

    private let subscriptions = Mutex<[Subscription]>([])
    private let count = Atomic<Int>(0)

    package init() {}

    /// - Parameter handler: runs on the sender's thread, so it must not block.
    @discardableResult
    package func subscribe(_ handler: @escaping @Sendable (Change) -> Void) -> Subscription {
        let subscription = Subscription(number: self.count.add(1, ordering: .relaxed).newValue, handler: handler)
        self.subscriptions.withLock { $0.append(subscription) }
        return subscription
    }

    package func cancel(_ subscription: Subscription) {
        self.subscriptions.withLock { all in all.removeAll { $0.number == subscription.number } }
    }

    package func send(_ change: Change) {
        let subscriptions: [Subscription] = self.subscriptions.withLock { $0 }
        for subscription in subscriptions { subscription.handler(change) }
    }

    /// Checks `condition` now and after each change. Returns false if it has not held in time.
    package func wait(atMost limit: Duration, until condition: () -> Bool) async -> Bool {
        let changes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let subscription: Subscription = self.subscribe { _ in changes.continuation.yield() }
        defer { self.cancel(subscription) }
        if condition() { return true }
        let timer = Task {
            try await Task.sleep(for: limit)
            changes.continuation.finish()
        }
        defer { timer.cancel() }
        for await _ in changes.stream where condition() { return true }
        return false
    }
}
