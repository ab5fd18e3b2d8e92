import Synchronization

/// A value that a reload replaces as a whole, readable from any thread.
///
/// Use it for a closure too. In a `Mutex` whose value is a closure, each `withLock` stores it back inside two more reabstraction
/// thunks, so the heap and the depth of the call grow without bound. Generic code does not convert the value.
package final class Live<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    package init(_ value: Value) { self.value = Mutex(value) }

    package var current: Value { self.value.withLock { $0 } }

    package func replace(with value: Value) { self.value.withLock { $0 = value } }
}
