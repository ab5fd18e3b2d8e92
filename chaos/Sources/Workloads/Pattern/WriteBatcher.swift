import NIOCore

/// Runs the due writes of all streams of an event loop in one task.
///
/// NIO polls its sockets only when no task is due. With a timer per stream, a machine that needs longer for all writes than
/// the interval between them would never read again.
final class WriteBatcher {
    private let loop: any EventLoop
    private var writes: [() -> Void] = []

    init(on loop: any EventLoop) { self.loop = loop }

    func enqueue(_ write: @escaping () -> Void) {
        self.writes.append(write)
        guard self.writes.count == 1 else { return }
        self.loop.assumeIsolated().scheduleTask(in: .milliseconds(1)) {
            let writes = self.writes
            self.writes = []
            for write in writes { write() }
        }
    }
}
