import Synchronization

/// Runs operations one at a time, in the order of the calls. An actor would let one overtake another that is suspended.
package final class SerialQueue: Sendable {
    private struct State {
        var last: Task<Void, Never>?
        var length = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// The number of operations that run or wait.
    package var length: Int { self.state.withLock { $0.length } }

    /// Runs `operation` after all earlier ones have finished, even if their callers were cancelled.
    package func run<Value: Sendable, Failure: Error>(
        _ operation: @escaping @Sendable () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let task: Task<Result<Value, Failure>, Never> = self.state.withLock { state in
            let task = Task<Result<Value, Failure>, Never> { [previous = state.last] in
                await previous?.value
                defer { self.state.withLock { $0.length -= 1 } }
                do throws(Failure) {
                    return .success(try await operation())
                } catch {
                    return .failure(error)
                }
            }
            state.last = Task { _ = await task.value }
            state.length += 1
            return task
        }
        return try await task.value.get()
    }
}
