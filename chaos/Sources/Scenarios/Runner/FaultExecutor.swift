import Settings

/// A scheduled fault with its victims.
package struct ResolvedFault: Sendable, Equatable {
    /// Its index in the schedule; unique within a run.
    package var number: Int
    package var action: FaultAction
    package var victims: [String]
    /// The far side of a two-sided fault.
    package var others: [String]
    /// The time until it is undone; nil for a one-shot fault.
    package var lasts: Duration?

    package init(number: Int = 0, action: FaultAction, victims: [String], others: [String] = [], lasts: Duration? = nil) {
        self.number = number
        self.action = action
        self.victims = victims
        self.others = others
        self.lasts = lasts
    }

    /// `stop controller-2 for 3s`, `cut controller-1 from controller-2, controller-3 for 2s`.
    package var text: String {
        let far = self.others.isEmpty ? "" : " from \(self.others.joined(separator: ", "))"
        let length = self.lasts.map { " for \(DurationText.format($0))" } ?? ""
        return "\(self.action.name) \(self.victims.joined(separator: ", "))\(far)\(length)"
    }
}

/// Injects faults into a test cluster or a running cluster. An error other than `FaultError` is a failure of gotunnel, such as a
/// refused upgrade, and fails the run.
protocol FaultExecutor: Sendable {
    /// Undoes a fault and waits until its victims are ready. It is called in a cancelled task too.
    typealias Undo = @Sendable () async throws -> Void

    /// The processes that can be targeted now.
    var candidates: TargetCandidates { get }
    /// If false, each fault waits until the previous one is undone.
    var allowsOverlap: Bool { get }
    /// The state that `waitUntilSafe` has verified, if it verifies one.
    var verifiedView: ClusterView? { get }

    /// The member that leads etcd now, if the harness runs one.
    func etcdLeader() async -> String?
    /// Called before the victims of each fault are chosen.
    func waitUntilSafe() async throws
    /// Returns once the fault has taken effect; nil if there is nothing to undo.
    func inject(_ fault: ResolvedFault) async throws -> Undo?
}

extension FaultExecutor {
    var verifiedView: ClusterView? { nil }

    func etcdLeader() async -> String? { nil }
}

/// Why a fault did not go as scheduled, through no failure of gotunnel.
enum FaultError: Error, CustomStringConvertible {
    /// Nothing was done.
    case skipped(String)
    /// The harness or the machine failed, which makes the run inconclusive.
    case inconclusive(String)
    /// As `inconclusive`, and no further fault may be injected.
    case unsafe(String)

    var description: String {
        switch self {
        case .skipped(let reason), .inconclusive(let reason), .unsafe(let reason): reason
        }
    }
}
