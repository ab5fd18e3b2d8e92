import Support
import Testing

@testable import TunnelTransport

/// The path's shortest round trip is 30 ms. Times are in milliseconds, and rates are shares of the one at the start.
@Suite struct AlgorithmChoiceTests {
    private var choice = AlgorithmChoice()
    private var now = Instant(nanoseconds: 0)
    private var measurements: [Instant] = []
    private var slowStarts = 0
    private var contentionReports = 0
    private var isDataWaiting = true
    private var siblings = 0.0

    init() { self.run(rounds: 10, roundTrip: 35, foreign: 0) }

    @discardableResult
    private mutating func run(
        rounds: Int, roundTrip: Int, foreign: Int, received: Double = 0.05, hasLoss: Bool = false
    )
        -> AlgorithmChoice.Algorithm
    {
        let path = TCPSample(
            roundTrip: .milliseconds(roundTrip), shortestRoundTrip: .milliseconds(30), delivered: 0, segment: 1_448,
            congestionWindow: 100_000)
        (self.slowStarts, self.contentionReports) = (0, 0)
        for _ in 0..<rounds {
            self.now = self.now + path.roundTrip
            let round = ConnectionEstimator.Round(path: path, rate: 1e6, receiveRate: received * 1e6, hasLoss: hasLoss)
            self.choice.endCubicIfDue(now: self.now)
            let actions = self.choice.endRound(
                round, isDataWaiting: self.isDataWaiting, siblingRate: self.siblings * 1e6, now: self.now)
            if actions.restartsSlowStart { self.slowStarts += 1 }
            if actions.reportsContention { self.contentionReports += 1 }
            guard actions.measuresDelay else { continue }
            self.measurements.append(self.now)
            self.choice.measured(foreignDelay: .milliseconds(foreign))
        }
        return self.choice.algorithm
    }

    @discardableResult
    private mutating func meetNeighbour(received: Double = 0.05) -> AlgorithmChoice.Algorithm {
        self.run(rounds: 4, roundTrip: 250, foreign: 200, received: received)
    }

    @Test mutating func cubicLastsUntilThirtySecondsAfterTheLastForeignDelay() {
        #expect(self.meetNeighbour() == .cubic)
        #expect(self.run(rounds: 400, roundTrip: 300, foreign: 150) == .cubic)
        #expect(self.run(rounds: 240, roundTrip: 100, foreign: 0) == .cubic)
        #expect(self.run(rounds: 70, roundTrip: 100, foreign: 0) == .bbr)
    }

    @Test mutating func aQueueOfItsOwnKeepsBBRAndIsMeasuredEverLessOften() {
        #expect(self.run(rounds: 200, roundTrip: 100, foreign: 5) == .bbr)
        let intervals = zip(self.measurements, self.measurements.dropFirst()).map { Int(($1 - $0).inSeconds) }
        #expect(intervals == [1, 2, 4, 5, 5])
        #expect(self.slowStarts == 0)
    }

    @Test mutating func shortRoundTripsAreNeverPausedFor() {
        for _ in 0..<50 {
            self.run(rounds: 6, roundTrip: 70, foreign: 40)
            self.run(rounds: 2, roundTrip: 90, foreign: 40)
        }
        #expect(self.measurements.isEmpty)
    }

    @Test mutating func aLinkThatCarriesAllItIsGivenIsNotPaused() {
        self.isDataWaiting = false
        self.run(rounds: 100, roundTrip: 250, foreign: 200)
        #expect(self.measurements.isEmpty)
    }

    @Test mutating func anIdleLinkReturnsToBBR() {
        var limits = LinkLimits()
        self.meetNeighbour()
        limits.choice = self.choice
        limits.wrote(isFull: false, now: self.now + .seconds(29))
        #expect(limits.hasChangedToCubic)
        limits.wrote(isFull: false, now: self.now + .seconds(30))
        #expect(!limits.hasChangedToCubic)
    }

    @Test mutating func aTransferThatBeginsBesideAFullQueueGetsCubic() {
        self.now = self.now + .seconds(60)
        #expect(self.run(rounds: 5, roundTrip: 400, foreign: 360, hasLoss: true) == .cubic)
    }

    @Test mutating func slowStartLastsWhileItsShareIsLowAndNothingIsLost() {
        self.meetNeighbour()
        self.run(rounds: 3, roundTrip: 300, foreign: 200)
        #expect(self.slowStarts == 3)
        self.run(rounds: 1, roundTrip: 320, foreign: 200, hasLoss: true)
        #expect(self.slowStarts == 0)
        self.run(rounds: 3, roundTrip: 380, foreign: 200)
        #expect(self.slowStarts == 0)
    }

    @Test mutating func contentionIsReportedAtTheChangeToCubicAndAtEachOverflow() {
        self.run(rounds: 1, roundTrip: 60, foreign: 0, hasLoss: true)
        #expect(self.contentionReports == 0)
        self.meetNeighbour()
        #expect(self.contentionReports == 1)
        self.run(rounds: 50, roundTrip: 400, foreign: 200)
        #expect(self.contentionReports == 0)
        self.run(rounds: 1, roundTrip: 400, foreign: 200, hasLoss: true)
        #expect(self.contentionReports == 1)
    }

    /// The round that reports an overflow already has the shorter queue.
    @Test mutating func aNeighboursOverflowsAreNoRandomLoss() {
        self.meetNeighbour()
        for _ in 0..<12 {
            for roundTrip in stride(from: 230, through: 320, by: 10) { self.run(rounds: 1, roundTrip: roundTrip, foreign: 150) }
            #expect(self.run(rounds: 1, roundTrip: 230, foreign: 150, hasLoss: true) == .cubic)
        }
    }

    @Test mutating func lossesWithoutAQueueGetBBRForTenSeconds() {
        self.meetNeighbour()
        #expect(self.run(rounds: 2, roundTrip: 35, foreign: 0, hasLoss: true) == .cubic)
        #expect(self.run(rounds: 1, roundTrip: 35, foreign: 0, hasLoss: true) == .bbr)
        #expect(self.meetNeighbour() == .bbr)
        self.run(rounds: 300, roundTrip: 35, foreign: 0)
        #expect(self.meetNeighbour() == .cubic)
    }

    @Test mutating func aLongerRouteThatLosesPacketsGetsBBRBack() {
        self.meetNeighbour()
        #expect(self.run(rounds: 110, roundTrip: 200, foreign: 170, hasLoss: true) == .bbr)
    }

    @Test mutating func onlyTheFarBusierEndGetsCubic() {
        #expect(self.meetNeighbour(received: 0.6) == .bbr)
        #expect(self.meetNeighbour(received: 0.1) == .cubic)
        #expect(self.run(rounds: 1, roundTrip: 100, foreign: 70, received: 2) == .bbr)
    }

    @Test mutating func onlyAWorkersFarBusiestLinkGetsCubic() {
        self.siblings = 0.6
        #expect(self.meetNeighbour() == .bbr)
        #expect(self.measurements.isEmpty)
        self.siblings = 0.1
        #expect(self.meetNeighbour() == .cubic)
        self.siblings = 2
        #expect(self.run(rounds: 1, roundTrip: 250, foreign: 200) == .bbr)
    }

    @Test func aLinkCountsOnTheUplinkUntilItIsIdle() {
        var uplink = UplinkRates()
        let (one, two, three) = (ObjectIdentifier(Int.self), ObjectIdentifier(Bool.self), ObjectIdentifier(Double.self))
        #expect(uplink.others(beside: one, at: 1, now: self.now) == 0)
        #expect(uplink.others(beside: two, at: 20, now: self.now + .seconds(1)) == 1)
        #expect(uplink.others(beside: three, at: 300, now: self.now + .seconds(1)) == 21)
        #expect(uplink.others(beside: three, at: 300, now: self.now + .seconds(2)) == 20)
    }

    /// As with `congestion_control: bbr`, or where the kernel refuses CUBIC.
    @Test(arguments: [false, true]) func onlyALinkThatMayChangeStopsPacing(mayChange: Bool) {
        var link = Bottleneck(megabits: 100, roundTrip: 20)
        link.limits.choice = mayChange ? AlgorithmChoice() : nil
        link.run(seconds: 10)
        link.limits.choice?.measured(foreignDelay: .milliseconds(200))
        link.run(seconds: 1)
        #expect((link.limits.pacingRate == nil) == mayChange)
    }
}
