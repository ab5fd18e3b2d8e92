import AdminModel
import Synchronization

/// The result of `body`, or an ``AdminError`` 504 when it takes longer than `limit`. A body that ignores its cancellation is left
/// to itself.
func withDeadline<Value: Sendable>(
    _ limit: Duration, _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    let race = Race<Value>()
    let work = Task {
        do {
            race.settle(.success(try await body()))
        } catch {
            race.settle(.failure(error))
        }
    }
    let timer = Task {
        try await Task.sleep(for: limit)
        race.settle(.failure(AdminError(504, "no answer from inside within \(limit); the process may be overloaded")))
    }
    defer {
        work.cancel()
        timer.cancel()
    }
    return try await withTaskCancellationHandler {
        try await race.value()
    } onCancel: {
        // What it asks, such as an event loop, may be gone soon after its caller: so its answer is waited for, but not for long.
        work.cancel()
        Task {
            try? await Task.sleep(for: min(limit, .seconds(1)))
            race.settle(.failure(CancellationError()))
        }
    }
}

/// Keeps the first of several results for the one who waits.
private final class Race<Value: Sendable>: Sendable {
    private enum State {
        case pending
        case waiting(CheckedContinuation<Value, any Error>)
        case settled(Result<Value, any Error>)
    }

    private let state = Mutex(State.pending)

    func settle(_ result: Result<Value, any Error>) {
        let waiter = state.withLock { state -> CheckedContinuation<Value, any Error>? in
            switch state {
            case .pending:
                state = .settled(result)
                return nil
            case .waiting(let waiter):
                state = .settled(result)
                return waiter
            case .settled: return nil
            }
        }
        waiter?.resume(with: result)
    }

    /// To be called once.
    func value() async throws -> Value {
        try await withCheckedThrowingContinuation { continuation in
            let result = state.withLock { state -> Result<Value, any Error>? in
                if case .settled(let result) = state { return result }
                state = .waiting(continuation)
                return nil
            }
            if let result { continuation.resume(with: result) }
        }
    }
}
