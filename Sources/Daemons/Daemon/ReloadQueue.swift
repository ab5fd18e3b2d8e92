import Synchronization

/// Serializes reloads in request order. Otherwise one that is overtaken during a DNS lookup would restore old settings.
package final class ReloadQueue: Sendable {
    private let last = Mutex<Task<[String], any Error>?>(nil)

    package init() {}

    /// Runs `reload` after all earlier ones have finished, even if their callers were cancelled.
    package func run(_ reload: @escaping @Sendable () async throws -> [String]) async throws -> [String] {
        let task = self.last.withLock { last in
            let before = last
            let task = Task {
                _ = await before?.result
                return try await reload()
            }
            last = task
            return task
        }
        return try await task.value
    }
}

/// A reload that applied a valid file, except for something that failed, such as a listener whose port is taken.
package struct PartialReload: Error {
    /// The changes and the failures.
    package let lines: [String]

    package init(lines: [String]) { self.lines = lines }
}
