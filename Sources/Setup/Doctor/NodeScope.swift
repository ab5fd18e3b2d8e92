/// How far `doctor` looks beyond its own machine.
package struct NodeScope: Sendable {
    /// On a controller with the node network: every Node is tried, and those at fault are asked for their own diagnosis.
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
