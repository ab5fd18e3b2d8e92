import Dispatch
import Foundation
import Synchronization

/// Receives the entries of a ``JournalLogHandler``. Must neither fail nor block, because it is called on event loops.
package protocol JournalSink: Sendable {
    func write(_ entry: JournalEntry)
}

/// Sends entries to journald on a dedicated thread, so that a stuck journal cannot stall the tunnel.
///
/// Entries that overflow the queue are dropped, and their number is logged once journald accepts entries again.
package final class JournalWriter: JournalSink {
    private enum Work: Sendable {
        case entry(JournalEntry)
        /// Signalled once all earlier entries have been sent.
        case mark(DispatchSemaphore)
    }

    private struct State: Sendable {
        var queue: [Work] = []
        var entries = 0
        var dropped = 0
    }

    private let state = Mutex(State())
    private let limit: Int
    private let send: @Sendable (JournalEntry) throws -> Void
    private let wake = DispatchSemaphore(value: 0)

    /// Starts the thread, which runs as long as the process.
    ///
    /// - Parameters:
    ///   - limit: the queue's capacity, in entries.
    ///   - send: may block; an entry for which it throws counts as dropped.
    package init(limit: Int = 1024, send: @escaping @Sendable (JournalEntry) throws -> Void = { try Journal.send($0) }) {
        self.limit = limit
        self.send = send
        let thread = Thread { [self] in self.work() }
        thread.name = "journal"
        thread.start()
    }

    package func write(_ entry: JournalEntry) {
        let isTaken = self.state.withLock { state in
            guard state.entries < self.limit else {
                state.dropped += 1
                return false
            }
            state.entries += 1
            state.queue.append(.entry(entry))
            return true
        }
        if isTaken { self.wake.signal() }
    }

    /// Waits until all earlier entries are sent. Call before the process exits or executes another program.
    ///
    /// - Returns: `false` on timeout.
    @discardableResult
    package func flush(timeout: Duration) -> Bool {
        let done = DispatchSemaphore(value: 0)
        self.state.withLock { $0.queue.append(.mark(done)) }
        self.wake.signal()
        let (seconds, attoseconds) = timeout.components
        return done.wait(timeout: .now() + Double(seconds) + Double(attoseconds) / 1e18) == .success
    }

    private func work() -> Never {
        while true {
            self.wake.wait()
            let (batch, dropped) = self.state.withLock { state in
                defer { state = State() }
                return (state.queue, state.dropped)
            }
            var lost = dropped
            var marks: [DispatchSemaphore] = []
            for work in batch {
                switch work {
                case .entry(let entry): if !self.isSent(entry) { lost += 1 }
                case .mark(let done): marks.append(done)
                }
            }
            if lost > 0 { self.reportLoss(lost) }
            for mark in marks { mark.signal() }
        }
    }

    private func isSent(_ entry: JournalEntry) -> Bool {
        do {
            try self.send(entry)
            return true
        } catch {
            return false
        }
    }

    /// If this fails too, the count carries over to the next attempt.
    private func reportLoss(_ count: Int) {
        let text = "log entries dropped because the journal did not accept them: \(count)"
        if self.isSent(JournalEntry(message: text, priority: .warning, fields: ["dropped": "\(count)"])) { return }
        self.state.withLock { $0.dropped += count }
    }
}
