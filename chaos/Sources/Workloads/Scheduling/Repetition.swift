/// Runs `body` again and again with a pause in between, until the task is cancelled.
package func repeatedly(pausing pause: Duration, _ body: () async -> Void) async {
    while !Task.isCancelled {
        await body()
        try? await Task.sleep(for: pause)
    }
}

/// Starts `body` at a fixed rate, whether or not earlier calls have returned. Returns once the task is cancelled and all have.
package func atFixedRate(every interval: Duration, _ body: @escaping @Sendable () async -> Void) async {
    var due = ContinuousClock.now
    await withDiscardingTaskGroup { group in
        while !Task.isCancelled {
            group.addTask(operation: body)
            due += interval
            try? await Task.sleep(until: due, clock: .continuous)
        }
    }
}

extension Task where Success == Void, Failure == Never {
    package func cancelAndWait() async {
        self.cancel()
        await self.value
    }
}
