import NIOCore

/// Has the streams of an event loop write together, so that the loop comes to its sockets in between. Bound to that loop.
///
/// NIO looks at its sockets only when no task is due. If every stream wrote from a timer of its own, a machine that needs longer
/// for all of them than the time between two writes would never read again.
final class PatternTurns {
    /// What is due shortly after is written in the same turn.
    private static let delay = TimeAmount.milliseconds(1)

    private let loop: any EventLoop
    private var due: [() -> Void] = []

    init(on loop: any EventLoop) { self.loop = loop }

    /// Writes with the next turn.
    func take(_ write: @escaping () -> Void) {
        due.append(write)
        if due.count == 1 { loop.assumeIsolated().scheduleTask(in: Self.delay) { self.run() } }
    }

    private func run() {
        let writes = due
        due = []
        for write in writes { write() }
    }
}
