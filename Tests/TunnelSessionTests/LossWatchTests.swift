import Support
import Testing
import TunnelSession

@Suite struct LossWatchTests {
    private var watch = LossWatch(LinkReading(time: Instant(nanoseconds: 0)))

    /// - Parameter lost: by the number of the step.
    private mutating func run(seconds: Int, segments: Int = 4, isLimitedByLoss: Bool = false, lost: (Int) -> Int) -> Int? {
        for step in 0..<seconds / 2 {
            var reading = self.watch.last
            reading.time = reading.time + LossWatch.interval
            reading.segments += segments
            reading.retransmissions += lost(step)
            self.watch.add(reading, isLimitedByLoss: isLimitedByLoss)
        }
        return self.watch.percentage
    }

    @Test mutating func anIdleLineThatLosesATenthIsReportedUntilItIsMended() {
        #expect(self.run(seconds: 600) { _ in 0 } == nil)
        #expect(self.run(seconds: 120) { $0 % 5 < 2 ? 1 : 0 } == 10)
        #expect(self.run(seconds: 62) { _ in 0 } == nil)
    }

    @Test mutating func oneLossOnAnIdleLinkAsksForPingsForAWhile() {
        _ = self.run(seconds: 60, segments: 1) { _ in 0 }
        #expect(!self.watch.wantsPings)
        _ = self.run(seconds: 2, segments: 1) { _ in 1 }
        #expect(self.watch.wantsPings)
        _ = self.run(seconds: 30) { _ in 0 }
        #expect(!self.watch.wantsPings)
    }

    @Test mutating func oneInAHundredIsNoFinding() { #expect(self.run(seconds: 600) { $0 % 25 == 0 ? 1 : 0 } == nil) }

    @Test mutating func oneOutageIsNoFinding() { #expect(self.run(seconds: 30) { [10, 11].contains($0) ? 4 : 0 } == nil) }

    @Test(arguments: [(false, nil), (true, 20)] as [(Bool, Int?)])
    mutating func aBusyLinkCountsOnlyIfNoQueueExplainsIt(isLimitedByLoss: Bool, percentage: Int?) {
        #expect(self.run(seconds: 60, segments: 1_000, isLimitedByLoss: isLimitedByLoss) { _ in 200 } == percentage)
    }
}
