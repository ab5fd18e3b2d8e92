/// How far `doctor` looks beyond its own machine.
package struct NodeScope: Sendable {
    /// On a controller: every Node is tried, and every machine is asked for its own diagnosis.
    let isComplete: Bool
    /// False where a daemon runs `doctor` for a server, which would otherwise start inquiries of its own.
    package var asksOthers: Bool = true
    let progress: @Sendable (_ done: Int, _ total: Int) -> Void

    /// How many Nodes are tried unless it is complete.
    static let limit: Int = 20

    package init(isComplete: Bool, progress: @escaping @Sendable (_ done: Int, _ total: Int) -> Void) {
        self.isComplete = isComplete
        self.progress = progress
    }

    /// How many failed probes are traced, at about two seconds each.
    var traceLimit: Int { self.isComplete ? 32 : 8 }
}
