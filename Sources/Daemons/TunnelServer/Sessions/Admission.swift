import ClusterAPI
import Synchronization

/// Whether the server takes another client: the drain flag, the cluster settings and the count behind `limits.clients`. Shared by all event loops.
final class Admission: Sendable {
    private let count = Atomic<Int>(0)
    private let draining = Atomic<Bool>(false)
    private let settings = Mutex<(isAwaited: Bool, problem: String?)>((false, nil))

    private let suspension = Mutex<Suspension?>(nil)

    var isDraining: Bool { self.draining.load(ordering: .relaxed) }

    func setDraining(_ isDraining: Bool) { self.draining.store(isDraining, ordering: .relaxed) }

    func setAwaitsSettings(_ isWaiting: Bool) { self.settings.withLock { $0.isAwaited = isWaiting } }

    func setSettingsProblem(_ problem: String?) { self.settings.withLock { $0.problem = problem } }

    /// A removal is final.
    func setSuspension(_ suspension: Suspension?) { self.suspension.withLock { if $0 != .removed { $0 = suspension } } }

    /// Why no client is admitted at present, however few there are; nil if they are.
    var obstacle: String? {
        if self.isDraining { return "draining" }
        switch self.suspension.withLock({ $0 }) {
        // Workers are told the obstacle, and the details are not for them.
        case .split: return "a restore has split the cluster"
        case .removed: return "removed from its cluster"
        case .listening: return "just restored"
        case nil: break
        }
        return self.settings.withLock { $0.isAwaited ? "waiting for the cluster's settings" : $0.problem }
    }

    /// The clients that have a session.
    var clients: Int { self.count.load(ordering: .relaxed) }

    /// Takes a slot; false if there is none.
    func admit(limit: Int) -> Bool {
        guard self.count.wrappingAdd(1, ordering: .relaxed).newValue <= limit else {
            self.release()
            return false
        }
        return true
    }

    func release() { self.count.wrappingSubtract(1, ordering: .relaxed) }
}
