import Glibc

/// Seconds of CLOCK_MONOTONIC, which all processes and network namespaces of a machine share.
package func monotonicSeconds() -> Double {
    var now = timespec()
    clock_gettime(CLOCK_MONOTONIC, &now)
    return Double(now.tv_sec) + Double(now.tv_nsec) / 1e9
}

/// Polls until `probe` returns a value.
///
/// - Parameters:
///   - what: completes the sentence "expected …" in the error.
///   - timeout: only keeps a test from hanging; it is not a requirement on the product, so choose it generously.
///   - probe: nil means "not yet". So does a thrown error, which is reported if it is the last result.
@discardableResult
package func eventually<Value>(
    _ what: String, within timeout: Duration = .seconds(10), every interval: Duration = .milliseconds(20),
    _ probe: () async throws -> Value?
) async throws -> Value {
    let deadline = ContinuousClock.now + timeout
    var lastError: (any Error)?
    repeat {
        do {
            if let value = try await probe() { return value }
            lastError = nil
        } catch {
            lastError = error
        }
        try await Task.sleep(for: interval)
    } while ContinuousClock.now < deadline
    throw TestError("expected within \(timeout): \(what)" + (lastError.map { "; last: \($0)" } ?? ""))
}

/// Polls until `condition` holds.
package func eventually(
    _ what: String, within timeout: Duration = .seconds(10), every interval: Duration = .milliseconds(20),
    isTrue condition: () async throws -> Bool
) async throws {
    try await eventually(what, within: timeout, every: interval) { try await condition() ? true : nil }
}
