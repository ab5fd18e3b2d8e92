import Support
import Testing

@testable import TunnelServer

@Suite struct ElectionHistoryTests {
    private static func minute(_ number: Int64) -> Instant { Instant(nanoseconds: number * 60_000_000_000) }

    @Test func newTermsCountForHalfAnHour() {
        var history = ElectionHistory()
        for (minute, term) in [0, 7, 7, 8, 8, 9].enumerated() {
            history.note(term: UInt64(term), now: Self.minute(Int64(minute)))
        }
        #expect(history.count(now: Self.minute(6)) == 2)
        #expect(history.count(now: Self.minute(34)) == 1)
        #expect(history.count(now: Self.minute(35)) == 0)
    }
}
