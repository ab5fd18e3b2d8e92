import Dispatch
import Glibc
import Support
import Synchronization

/// Keeps waits for the disk away from the threads and the moments at which traffic would wait with them.
package enum DiskAccess {
    private static let isClosed: Atomic<Bool> = Atomic(false)
    private static let writes: Atomic<Int> = Atomic(0)

    /// Runs `body` on a thread of its own. The cooperative pool may have only one, which all tasks need.
    package static func run(_ body: @escaping @Sendable () throws -> Void) async throws {
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            DispatchQueue(label: "gotunnel.disk").async { continuation.resume(with: Result(catching: body)) }
        }
    }

    /// For a process that is about to hand over: waits for the writes in progress, and lets no other begin. The kernel finishes
    /// every fsync(2) of a process before its execve(2) or exit, and the connections would be frozen meanwhile.
    package static func close() async {
        Self.isClosed.store(true, ordering: .sequentiallyConsistent)
        while Self.writes.load(ordering: .sequentiallyConsistent) > 0 { await Task.pause(for: .milliseconds(5)) }
    }

    /// Call `endWrite` afterwards. Never returns after `close`, so that nobody takes the write for done.
    static func beginWrite() {
        Self.writes.add(1, ordering: .sequentiallyConsistent)
        guard Self.isClosed.load(ordering: .sequentiallyConsistent) else { return }
        Self.endWrite()
        while true { pause() }
    }

    static func endWrite() { Self.writes.subtract(1, ordering: .sequentiallyConsistent) }
}
