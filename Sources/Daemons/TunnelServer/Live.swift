import Synchronization

/// A value that a reload replaces as a whole, readable from any thread.
final class Live<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    init(_ value: Value) { self.value = Mutex(value) }

    var current: Value { self.value.withLock { $0 } }

    func replace(with value: Value) { self.value.withLock { $0 = value } }
}
