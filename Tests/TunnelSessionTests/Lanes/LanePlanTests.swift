import Support
import Testing

@testable import TunnelSession

@Suite struct LanePlanTests {
    private var plan = LanePlan(bytes: 0, now: .start)
    private var now = Instant.start
    private var bytes = 0

    /// Returns how long it took until the plan wanted a lane; nil if it did not.
    private mutating func carry(bytesPerSecond: Int, seconds: Int, roundTrip: Duration? = .milliseconds(40)) -> Duration? {
        let began = self.now
        for _ in 0..<10 * seconds {
            self.now = self.now + .milliseconds(100)
            self.bytes += bytesPerSecond / 10
            if self.plan.observe(bytes: self.bytes, roundTrip: roundTrip, now: self.now) { return self.now - began }
        }
        return nil
    }

    @Test mutating func aTrickleOrALANOpensNone() {
        #expect(self.carry(bytesPerSecond: 60_000, seconds: 60) == nil)
        #expect(self.carry(bytesPerSecond: 100_000_000, seconds: 60, roundTrip: .milliseconds(1)) == nil)
        #expect(self.carry(bytesPerSecond: 100_000_000, seconds: 60, roundTrip: nil) == nil)
    }

    @Test mutating func aDownloadOnALongPathOpensOne() {
        #expect(self.carry(bytesPerSecond: 1_000_000, seconds: 60) == .milliseconds(200))
        #expect(self.carry(bytesPerSecond: 1_000_000, seconds: 60) == nil)
    }

    @Test mutating func bytesFromLongAgoDoNotCount() {
        let isWanted = self.plan.observe(bytes: 10_000_000, roundTrip: .milliseconds(40), now: .start + .seconds(3_600))
        #expect(!isWanted)
    }

    @Test mutating func failuresDoubleThePauseAndALastingLaneResetsIt() {
        var pauses: [Duration?] = []
        _ = self.carry(bytesPerSecond: 10_000_000, seconds: 1)
        for _ in 0..<11 {
            self.plan.closed(now: self.now)
            pauses.append(self.carry(bytesPerSecond: 10_000_000, seconds: 400))
        }
        #expect(pauses == [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300].map { Duration.seconds($0) })
        self.plan.opened(now: self.now)
        self.now = self.now + LanePlan.idleTimeout
        self.plan.closed(now: self.now)
        #expect(self.carry(bytesPerSecond: 10_000_000, seconds: 400) == .seconds(1))
    }

    @Test mutating func itClosesInAPauseOfItsOwnTraffic() {
        #expect(!self.plan.isIdle(now: .start + .seconds(3_600)), "an acceptor observes nothing, and leaves it to the dialer")
        _ = self.carry(bytesPerSecond: 1_000_000, seconds: 1)
        let due = self.now + LanePlan.idleTimeout
        #expect(!self.plan.isIdle(now: self.now + .seconds(29)))
        #expect(self.plan.isIdle(now: due))
        self.plan.used(now: due)
        #expect(!self.plan.isIdle(now: due + .milliseconds(900)))
        #expect(self.plan.isIdle(now: due + .seconds(1)))
    }
}
