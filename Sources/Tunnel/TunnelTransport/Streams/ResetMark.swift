import Synchronization

/// A flag shared by the ends of a socket pair that makes EOF count as a reset.
final class ResetMark: Sendable {
    private let isSet = Atomic<Bool>(false)

    var isRaised: Bool { self.isSet.load(ordering: .acquiring) }
    func raise() { self.isSet.store(true, ordering: .releasing) }
    func lower() { self.isSet.store(false, ordering: .releasing) }
}
