/// The operators of a run.
struct OperatorPlan: Sendable {
    var lastCommandAt: Int64 = .min / 2
    var wipedAt: Int64 = .min / 2
    /// Who finds an older copy of its disk at the next start.
    var staleAtNextStart: Set<Int> = []
    var isOver = false
}
