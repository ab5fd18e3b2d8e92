import AdminModel
import Synchronization

/// Lets one caller at a time have an answer that may be large: tens of thousands of streams, for everybody who asks, would take the
/// memory that traffic needs.
final class Turns: Sendable {
    private let isTaken = Atomic<Bool>(false)

    /// Over when nobody holds it any more.
    final class Turn: Sendable {
        private let turns: Turns

        fileprivate init(_ turns: Turns) { self.turns = turns }

        deinit { self.turns.isTaken.store(false, ordering: .releasing) }
    }

    func take() throws -> Turn {
        guard self.isTaken.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged else {
            throw AdminError(503, "somebody else is being given this list; try again in a moment")
        }
        return Turn(self)
    }
}
