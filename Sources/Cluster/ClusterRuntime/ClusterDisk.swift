import ClusterCore
import Dispatch
import NIOCore
import StateFiles
import Support
import Synchronization
import TunnelWire

/// Writes the cluster state off the event loop, in order and one record at a time. Each record is the whole state, so only the
/// newest queued one is written.
final class ClusterDisk: Sendable {
    private struct Waiting {
        var next: (state: StoredState, ticket: UInt64)?
        var isBusy = false
        var isClosed = false
        /// When the oldest unfinished write began.
        var since: Instant?
    }

    /// Used only on `queue`.
    private let writer: Mutex<ClusterFileWriter>
    private let queue = DispatchQueue(label: "gotunnel.cluster-state")
    private let waiting = Mutex(Waiting())
    /// Both are called on the queue's thread.
    private let stored: @Sendable (UInt64) -> Void
    private let failed: @Sendable (StateProblem) -> Void

    /// - Parameters:
    ///   - stored: gets the ticket of the record that is on disk, which covers all earlier ones.
    ///   - failed: called for each failed write. The write is retried every second, and no ticket is confirmed meanwhile.
    init(
        file: ClusterFile, id: WireID, stored: @escaping @Sendable (UInt64) -> Void,
        failed: @escaping @Sendable (StateProblem) -> Void
    ) {
        self.writer = Mutex(ClusterFileWriter(file: file, id: id))
        self.stored = stored
        self.failed = failed
    }

    func write(_ state: StoredState, ticket: UInt64) {
        let isBusy = self.waiting.withLock { waiting in
            guard !waiting.isClosed else { return true }
            defer { waiting.isBusy = true }
            waiting.next = (state, ticket)
            waiting.since = waiting.since ?? BootClock.now
            return waiting.isBusy
        }
        if !isBusy { self.queue.async { self.work() } }
    }

    /// How long the current write has been pending.
    func delay(now: Instant) -> Duration { self.waiting.withLock { $0.since.map { now - $0 } } ?? .zero }

    /// Calls `body` after the write in progress.
    func whenIdle(_ body: @escaping @Sendable () -> Void) { self.queue.async(execute: body) }

    /// Finishes the writes that were requested, then calls `done`. Later writes are neither made nor confirmed.
    func close(done: @escaping @Sendable () -> Void) {
        self.waiting.withLock { $0.isClosed = true }
        self.queue.async {
            self.waiting.withLock { $0.next = nil }
            done()
        }
    }

    private func work() {
        while let next = self.take() {
            do throws(StateProblem) {
                try self.writer.withLock { writer throws(StateProblem) in try writer.write(next.state) }
            } catch {
                self.failed(error)
                self.tryAgain(next)
                return
            }
            self.waiting.withLock { $0.since = $0.next == nil ? nil : BootClock.now }
            self.stored(next.ticket)
        }
    }

    /// The file holds either the old or the new state. Neither was confirmed, so both are safe, as after a crash.
    private func tryAgain(_ unwritten: (state: StoredState, ticket: UInt64)) {
        self.waiting.withLock { $0.next = $0.next ?? unwritten }
        self.queue.asyncAfter(deadline: .now() + .seconds(1)) { self.work() }
    }

    private func take() -> (state: StoredState, ticket: UInt64)? {
        self.waiting.withLock { waiting in
            defer { waiting.next = nil }
            if waiting.next == nil { waiting.isBusy = false }
            return waiting.next
        }
    }
}
