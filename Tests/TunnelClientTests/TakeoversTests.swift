import Support
import Testing

@testable import TunnelClient

@Suite struct TakeoversTests {
    @Test(
        arguments: [([], 0, false), ([0, 0, 1], 2, false), ([0, 12], 20, true), ([0, 12], 80, false), ([0, 100], 101, false)]
            as [([Int], Int, Bool)])
    func onlyARecentSeriesCounts(seconds: [Int], now: Int, isRecurring: Bool) {
        let start = Instant(nanoseconds: 0)
        var takeovers = Takeovers()
        for second in seconds { takeovers.record(at: start + .seconds(second)) }
        #expect(takeovers.areRecurring(at: start + .seconds(now)) == isRecurring)
    }
}
