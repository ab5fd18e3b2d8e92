/// A component that the watchdog monitors, and how to probe it.
package struct WatchdogSource: Sendable {
    package let name: String
    /// Arranges for `completion` to be called when the source runs its next task. Must not block, because it is called on the
    /// watchdog's thread. For an event loop: `{ completion in loop.execute { completion() } }`.
    package let ask: @Sendable (_ completion: @escaping @Sendable () -> Void) -> Void

    package init(name: String, ask: @escaping @Sendable (_ completion: @escaping @Sendable () -> Void) -> Void) {
        self.name = name
        self.ask = ask
    }
}
