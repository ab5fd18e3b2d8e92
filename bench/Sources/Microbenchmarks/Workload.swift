/// A frequent operation of the sans-IO cores. It is timed, and its allocations are counted.
struct Workload: Sendable {
    /// A short description, also the key of its allocation ceiling.
    let name: String
    /// The unit of work, such as "DATA frame".
    let unit: String
    /// The number of units in one run.
    let units: Int
    /// One-time setup, which may be slow.
    let begin: @Sendable () -> Steps

    /// The two halves of a run, called in turn.
    struct Steps {
        /// Sets up the state for `run`. Neither timed nor counted.
        let prepare: () -> Void
        let run: () -> Void
    }

    static let all = Self.codec + Self.sessions + Self.packets + Self.registry
}

/// Workloads perform only valid operations: an error means that the workload is wrong and its numbers are meaningless.
func legal<Value>(_ operation: () throws -> Value) -> Value {
    do {
        return try operation()
    } catch {
        fatalError("a workload does what is not allowed: \(error)")
    }
}
