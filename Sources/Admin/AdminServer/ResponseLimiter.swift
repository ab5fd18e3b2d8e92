import AdminModel
import Synchronization

/// Allows one large response at a time. Listing tens of thousands of streams for every caller at once would take memory that
/// traffic needs.
final class ResponseLimiter: Sendable {
    private let isTaken = Atomic<Bool>(false)

    /// Released on deinit.
    final class Permit: Sendable {
        private let limiter: ResponseLimiter

        fileprivate init(_ limiter: ResponseLimiter) { self.limiter = limiter }

        deinit { self.limiter.isTaken.store(false, ordering: .releasing) }
    }

    func take() throws -> Permit {
        guard self.isTaken.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged else {
            throw AdminError(503, "another request for this list is in progress; try again in a moment")
        }
        return Permit(self)
    }
}
