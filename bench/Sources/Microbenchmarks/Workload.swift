/// Something that the sans-IO cores do all the time. It is timed, and its allocations are counted.
struct Workload: Sendable {
    /// What is done, in a few words; its ceiling stands under this name.
    let name: String
    /// What is counted: "DATA frame".
    let unit: String
    /// How many of them there are in one run.
    let units: Int
    /// Makes what the runs need, which may take a while.
    let begin: @Sendable () -> Steps

    /// The two halves of a run, called in turn.
    struct Steps {
        /// Brings everything to where `run` begins. Neither timed nor counted.
        let prepare: () -> Void
        let run: () -> Void
    }

    static let all = Self.codec + Self.sessions + Self.registry
}

/// What a workload does is legal: if it is refused, the workload is wrong, and its numbers would mean nothing.
func legal<Value>(_ operation: () throws -> Value) -> Value {
    do {
        return try operation()
    } catch {
        fatalError("a workload does what is not allowed: \(error)")
    }
}
