/// The operators of a run.
struct OperatorPlan: Sendable {
    var lastCommandAt: Int64 = .min / 2
    var wipedAt: Int64 = .min / 2
    /// The machines that find an older copy of their disk at the next start.
    var staleAtNextStart: Set<Int> = []
    var isOver = false
}
