import ClusterCore
import Dispatch
import Identity
import NIOCore
import Support
import Synchronization
import TunnelWire

/// Writes a server's cluster state beside its event loop, in order, one record at a time. Each record is the whole state: of
/// those that wait, only the newest is written.
final class ClusterDisk: Sendable {
    private struct Waiting {
        var next: (state: StoredState, ticket: UInt64)?
        var isBusy = false
        /// Since when the disk owes an answer.
        var since: Instant?
    }

    private let file: ClusterFile
    private let id: WireID
    private let queue = DispatchQueue(label: "gotunnel.cluster-state")
    private let waiting = Mutex(Waiting())
    /// Both are called on the queue's thread.
    private let stored: @Sendable (UInt64) -> Void
    private let failed: @Sendable (IdentityProblem) -> Void

    /// - Parameters:
    ///   - stored: told the ticket of what is on disk; it covers all before.
    ///   - failed: told each time that the state cannot be written. It is tried again every second, and nothing is promised
    ///     meanwhile.
    init(
        file: ClusterFile, id: WireID, stored: @escaping @Sendable (UInt64) -> Void,
        failed: @escaping @Sendable (IdentityProblem) -> Void
    ) {
        self.file = file
        self.id = id
        self.stored = stored
        self.failed = failed
    }

    func write(_ state: StoredState, ticket: UInt64) {
        let isBusy = self.waiting.withLock { waiting in
            defer { waiting.isBusy = true }
            waiting.next = (state, ticket)
            waiting.since = waiting.since ?? BootClock.now
            return waiting.isBusy
        }
        if !isBusy { self.queue.async { self.work() } }
    }

    /// For how long the disk has not answered.
    func delay(now: Instant) -> Duration { self.waiting.withLock { $0.since.map { now - $0 } } ?? .zero }

    /// Calls `body` behind what is being written.
    func whenIdle(_ body: @escaping @Sendable () -> Void) { self.queue.async(execute: body) }

    private func work() {
        while let next = self.take() {
            do throws(IdentityProblem) {
                try self.file.write(next.state, id: self.id)
            } catch {
                self.failed(error)
                return self.tryAgain(next)
            }
            self.waiting.withLock { $0.since = $0.next == nil ? nil : BootClock.now }
            self.stored(next.ticket)
        }
    }

    /// The disk holds what it held or what it was to hold, and nobody was told which: both will do, as after a crash.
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
