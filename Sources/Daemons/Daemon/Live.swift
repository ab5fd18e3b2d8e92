import Synchronization

/// A value that a reload replaces as a whole, readable from any thread.
package final class Live<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    package init(_ value: Value) { self.value = Mutex(value) }

    package var current: Value { self.value.withLock { $0 } }

    package func replace(with value: Value) { self.value.withLock { $0 = value } }
}
