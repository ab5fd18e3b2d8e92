import Foundation
import NIOConcurrencyHelpers
import NIOCore
import Support

/// A wait timed out. Tests never wait without a timeout.
struct Overdue: Error, CustomStringConvertible {
    let description: String
}

/// Waits until `condition` holds, polling every few milliseconds.
///
/// - Parameter what: completes "still waiting until …".
func eventually(
    _ what: String, within bound: Duration = .seconds(30), _ condition: @Sendable () async throws -> Bool
) async throws {
    let end = ContinuousClock.now + bound
    while try await !condition() {
        guard ContinuousClock.now < end else { throw Overdue(description: "after \(bound) still waiting until \(what)") }
        try await Task.sleep(for: .milliseconds(3))
    }
}

/// Waits until `value` returns a result.
func eventually<Value: Sendable>(
    _ what: String, within bound: Duration = .seconds(30), value: @Sendable () async throws -> Value?
) async throws -> Value {
    let end = ContinuousClock.now + bound
    while true {
        if let value = try await value() { return value }
        guard ContinuousClock.now < end else { throw Overdue(description: "after \(bound) still waiting until \(what)") }
        try await Task.sleep(for: .milliseconds(3))
    }
}

/// Runs blocking code on a dedicated thread, so that it stalls no task. Socket timeouts bound its duration.
func onThread<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await withCheckedThrowingContinuation { continuation in
        let thread = Thread { continuation.resume(with: Result { try body() }) }
        thread.stackSize = 512 << 10
        thread.start()
    }
}

/// A thread-safe list of entries for a test to inspect.
final class Log<Entry: Sendable>: Sendable {
    private let content = NIOLockedValueBox<[Entry]>([])

    func add(_ entry: Entry) { self.content.withLockedValue { $0.append(entry) } }
    var entries: [Entry] { self.content.withLockedValue { $0 } }
    var count: Int { self.content.withLockedValue { $0.count } }
    func clear() { self.content.withLockedValue { $0 = [] } }
}

extension EventLoop {
    /// Runs `body` on the loop.
    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await self.submit(body).get()
    }
}

extension SeededGenerator {
    /// Seeds randomly. The system generator is zero-sized, and Thread Sanitizer trips over its address in tasks.
    init() { self.init(seed: .random(in: 0 ... .max)) }

    mutating func bytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8.random(in: 0...255, using: &self) } }
}

/// A test's private directory, removed when it is released.
final class TemporaryDirectory: Sendable {
    let path: String

    init() throws {
        self.path = "\(FileManager.default.temporaryDirectory.path)/transport-tests-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: false)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }
}
