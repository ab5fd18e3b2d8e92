import AdminModel
import Synchronization

/// Allows one large response at a time. Listing tens of thousands of streams for every caller at once would take memory that
/// traffic needs.
final class Turns: Sendable {
    private let isTaken = Atomic<Bool>(false)

    /// Released on deinit.
    final class Turn: Sendable {
        private let turns: Turns

        fileprivate init(_ turns: Turns) { self.turns = turns }

        deinit { self.turns.isTaken.store(false, ordering: .releasing) }
    }

    func take() throws -> Turn {
        guard self.isTaken.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged else {
            throw AdminError(503, "another request for this list is in progress; try again in a moment")
        }
        return Turn(self)
    }
}
