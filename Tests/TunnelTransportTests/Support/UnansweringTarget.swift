import NIOConcurrencyHelpers

#if canImport(Glibc)
import Glibc
#endif

/// A listener with a full accept queue, so that the kernel drops further SYNs. A dial hangs until it times out, the queue is
/// emptied or the listener is closed.
final class UnansweringTarget: Sendable {
    let port: Int
    private let listener: RawSocket
    private let fillers: NIOLockedValueBox<[RawSocket]>

    init() throws {
        let listener = try RawSocket.listen(backlog: 0)
        self.listener = listener
        self.port = listener.port
        // Linux queues backlog + 1 connections.
        self.fillers = NIOLockedValueBox([try RawSocket.connect(port: listener.port)])
    }

    /// Empties the accept queue, then accepts and returns the waiting dialler's next attempt.
    func answer() throws -> RawSocket {
        _ = try self.listener.accept()
        return try self.listener.accept()
    }

    /// Simulates the exit of the listening program.
    func vanish() {
        self.listener.close()
        self.fillers.withLockedValue { $0 = [] }
    }
}
