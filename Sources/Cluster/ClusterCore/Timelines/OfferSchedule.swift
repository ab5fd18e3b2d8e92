import ClusterAPI
import Support

/// When a server offers its state to a leader that is only behind, and when it stops waiting and stands for election.
///
/// An offer is a whole state, and is lost if the data session is not up yet. A leader of version 0.7.0 ignores it.
struct OfferSchedule: Sendable {
    enum Turn: Equatable, Sendable {
        case notDue
        case first
        /// The leader has not taken an earlier offer.
        case repeated
    }

    /// A candidate that cannot win, for example because its voters' disks are full, must not depose one leader after another.
    static let takeoverLimit: Int = 3
    /// The pause between two offers grows to 2^5 election timeouts.
    private static let doublingLimit: Int = 5

    /// The ballot of the leader's state that was last found to be only behind.
    private(set) var ballot: Ballot?
    private var offers: Int = 0
    private var nextAt = Instant(nanoseconds: .min)
    /// The candidacies that this server has begun while its own committed state had that ballot.
    private var takeovers: (count: Int, settled: Ballot) = (0, .zero)

    mutating func turn(for ballot: Ballot, timeout: Duration, now: Instant) -> Turn {
        if ballot != self.ballot {
            self.ballot = ballot
            self.offers = 0
        }
        guard self.offers == 0 || now >= self.nextAt else { return .notDue }
        self.nextAt = now + timeout * (1 << min(self.offers, Self.doublingLimit))
        self.offers += 1
        return self.offers == 1 ? .first : .repeated
    }

    /// Counts a candidacy, or returns false if too many have failed to commit anything after `settled`.
    mutating func allowsTakeover(settled: Ballot) -> Bool {
        if settled != self.takeovers.settled { self.takeovers = (0, settled) }
        guard self.takeovers.count < Self.takeoverLimit else { return false }
        self.takeovers.count += 1
        return true
    }
}
