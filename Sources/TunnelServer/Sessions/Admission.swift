import Synchronization

/// Whether the server takes another client: the drain flag and the count behind `limits.clients`. Shared by all event loops.
final class Admission: Sendable {
    private let count = Atomic<Int>(0)
    private let draining = Atomic<Bool>(false)

    var isDraining: Bool { self.draining.load(ordering: .relaxed) }

    func setDraining(_ isDraining: Bool) { self.draining.store(isDraining, ordering: .relaxed) }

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
