import ClusterAPI
import Support

/// When a server offers its state to a leader that is only behind.
///
/// An offer is a whole state, and is lost if the data session is not up yet.
struct OfferSchedule: Sendable {
    /// The pause between two offers grows to 2^5 election timeouts.
    private static let doublingLimit: Int = 5

    /// The ballot of the leader's state that was last found to be only behind.
    private(set) var ballot: Ballot?
    private var offers: Int = 0
    private var nextAt = Instant(nanoseconds: .min)

    /// Counts an offer, or returns false if none is due.
    mutating func takeTurn(for ballot: Ballot, timeout: Duration, now: Instant) -> Bool {
        if ballot != self.ballot {
            self.ballot = ballot
            self.offers = 0
        }
        guard self.offers == 0 || now >= self.nextAt else { return false }
        self.nextAt = now + timeout * (1 << min(self.offers, Self.doublingLimit))
        self.offers += 1
        return true
    }
}
