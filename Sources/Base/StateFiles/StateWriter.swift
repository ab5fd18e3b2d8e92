import Dispatch
import Logging
import Synchronization

/// Keeps a file of the state directory up to date on a queue of its own, so that no event loop waits for the disk.
package final class StateWriter: Sendable {
    private struct State {
        var isDirty = false
        var isScheduled = false
        var isFailing = false
        var isClosed = false
    }

    /// Seconds between two writes, so that a client that keeps changing its ports cannot starve writes of `cluster.state`.
    private static let spacing = 1.0

    private let subject: String
    private let logger: Logger
    private let save: @Sendable () throws -> Void
    private let queue = DispatchQueue(label: "gotunnel.state-writer")
    private let state = Mutex(State())

    /// - Parameter subject: what the file holds, for the log.
    package init(_ subject: String, logger: Logger, save: @escaping @Sendable () throws -> Void) {
        self.subject = subject
        self.logger = logger
        self.save = save
    }

    /// The contents have changed.
    package func schedule() {
        let wasScheduled = self.state.withLock { state in
            defer {
                state.isDirty = true
                state.isScheduled = true
            }
            return state.isScheduled
        }
        if !wasScheduled { self.queue.async { self.work() } }
    }

    /// Flushes pending changes and stops writing, because the state directory then belongs to the next process.
    /// - Parameter limit: in seconds. The default keeps a hung disk from blocking a shutdown; nil waits for the write.
    package func close(within limit: Double? = 2) async {
        let (done, finish) = AsyncStream.makeStream(of: Void.self)
        self.queue.async {
            self.writeIfDirty()
            self.state.withLock { $0.isClosed = true }
            finish.finish()
        }
        if let limit { DispatchQueue.global().asyncAfter(deadline: .now() + limit) { finish.finish() } }
        for await _ in done {}
    }

    private func work() {
        let isDue = self.state.withLock { state in
            state.isScheduled = state.isDirty && !state.isClosed
            return state.isScheduled
        }
        guard isDue else { return }
        self.writeIfDirty()
        self.queue.asyncAfter(deadline: .now() + Self.spacing) { self.work() }
    }

    private func writeIfDirty() {
        let (isDue, wasFailing) = self.state.withLock { state in
            defer { state.isDirty = false }
            return (state.isDirty && !state.isClosed, state.isFailing)
        }
        guard isDue else { return }
        do {
            try self.save()
            self.state.withLock { $0.isFailing = false }
            if wasFailing { self.logger.notice("\(self.subject) can be written again") }
        } catch {
            self.state.withLock {
                $0.isDirty = true
                $0.isFailing = true
            }
            guard !wasFailing else { return }
            self.logger.error(
                "\(self.subject) cannot be written: a restart would lose new ones", metadata: ["reason": "\(error)"])
        }
    }
}
