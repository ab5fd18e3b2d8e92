import ClusterAPI
import Support
import Testing

@testable import ClusterCore

@Suite struct OfferScheduleTests {
    private let start = Instant(nanoseconds: 0)
    private let ballot = Ballot(term: 2, sequence: 0)

    @Test func thePauseBetweenOffersDoublesUpToALimit() {
        var schedule = OfferSchedule()
        let due = (0...130).filter {
            schedule.takeTurn(for: self.ballot, timeout: .seconds(1), now: self.start + .seconds($0))
        }
        #expect(due == [0, 1, 3, 7, 15, 31, 63, 95, 127])
    }

    @Test func aNewLeaderGetsAnOfferAtOnce() {
        var schedule = OfferSchedule()
        let turns = [(2, 0), (2, 1), (2, 1), (3, 1)].map { (term: UInt64, second: Int) in
            schedule.takeTurn(for: Ballot(term: term, sequence: 0), timeout: .seconds(1), now: self.start + .seconds(second))
        }
        #expect(turns == [true, true, false, true])
    }
}
