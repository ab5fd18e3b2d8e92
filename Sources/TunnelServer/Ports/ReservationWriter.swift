import ClusterAPI
import Dispatch
import Logging
import Synchronization

/// Keeps the `ReservationFile` up to date on a queue of its own: no registration waits for the disk.
final class ReservationWriter: Sendable {
    private struct State {
        var isDirty = false
        var isScheduled = false
        var isFailing = false
        var isClosed = false
    }

    /// Seconds between two writes, so that a client that keeps changing its ports cannot starve writes of `cluster.state`.
    private static let spacing = 1.0

    private let file: ReservationFile
    private let logger: Logger
    private let snapshot: @Sendable () -> [String: ReservationRecord]
    private let queue = DispatchQueue(label: "gotunnel.port-reservations")
    private let state = Mutex(State())

    init(file: ReservationFile, logger: Logger, snapshot: @escaping @Sendable () -> [String: ReservationRecord]) {
        self.file = file
        self.logger = logger
        self.snapshot = snapshot
    }

    /// The reservations have changed.
    func schedule() {
        let wasScheduled = self.state.withLock { state in
            defer { (state.isDirty, state.isScheduled) = (true, true) }
            return state.isScheduled
        }
        if !wasScheduled { self.queue.async { self.work() } }
    }

    /// Flushes pending changes and stops writing, because the state directory then belongs to the next process. Waits at most 2
    /// s: a hung disk must not block a shutdown.
    func close() async {
        let (done, finish) = AsyncStream.makeStream(of: Void.self)
        self.queue.async {
            self.writeIfDirty()
            self.state.withLock { $0.isClosed = true }
            finish.finish()
        }
        DispatchQueue.global().asyncAfter(deadline: .now() + 2) { finish.finish() }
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
            try self.file.save(self.snapshot())
            self.state.withLock { $0.isFailing = false }
            if wasFailing { self.logger.notice("port reservations can be written again") }
        } catch {
            self.state.withLock { ($0.isDirty, $0.isFailing) = (true, true) }
            guard !wasFailing else { return }
            self.logger.error(
                "port reservations cannot be written: a restart would lose new ones", metadata: ["reason": "\(error)"])
        }
    }
}
