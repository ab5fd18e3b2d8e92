/// How far `doctor` looks beyond its own machine.
package struct NodeScope: Sendable {
    /// On a controller: every Node is tried, and every machine is asked for its own diagnosis.
    let isComplete: Bool
    /// A daemon runs `doctor` to answer a server. That daemon is thus running, and must start no inquiries of its own.
    package var isForServer: Bool = false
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
