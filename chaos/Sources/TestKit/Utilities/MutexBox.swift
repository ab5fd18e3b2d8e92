import Synchronization

/// A `Mutex` behind a reference, so that escaping closures and copyable structs can share it.
package final class MutexBox<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    package init(_ value: Value) { self.value = Mutex(value) }

    package func with<Result: Sendable>(_ body: (inout Value) -> Result) -> Result { self.value.withLock { body(&$0) } }
}
