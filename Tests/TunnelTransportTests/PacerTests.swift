import Support
import Testing

@testable import TunnelTransport

@Suite struct PacerTests {
    private func settled() -> Bottleneck {
        var link = Bottleneck(megabits: 100, roundTrip: 20)
        link.run(seconds: 10)
        #expect(link.limits.pacingRate != nil)
        return link
    }

    /// Without pacing, the window would keep 200 ms of data in the queue.
    @Test(arguments: [(100.0, 20, 4), (300, 2, 3.5), (20, 20, 6), (50, 200, 30), (500, 200, 30), (2, 40, 35)])
    func aLinkThatIsAloneFillsTheBottleneckAndNotItsQueue(megabits: Double, roundTrip: Int, delay: Double) {
        var link = Bottleneck(megabits: megabits, roundTrip: roundTrip)
        link.run(seconds: 10)
        let seen = link.run(seconds: 20)
        #expect(seen.share > 0.99 && seen.delay < delay, "\(seen)")
    }

    @Test func aSenderThatFillsTheQueueDoesNotStarveIt() {
        var link = self.settled()
        // Each gets half the capacity when both have the same amount queued.
        link.foreignBytes = 150_000
        link.window = 150_000 + 125_000
        #expect(link.run(seconds: 30).share > 0.48)
        link.foreignBytes = 0
        link.window = 550_000
        link.run(seconds: 70)
        #expect(link.run(seconds: 5).delay < 4)
    }

    @Test(arguments: [0.2, 0.9, 1.1, 3]) func itFollowsABottleneckThatChanges(factor: Double) {
        var link = self.settled()
        link.capacity *= factor
        link.run(seconds: 1)
        #expect(link.run(seconds: factor < 0.5 ? 42 : 10).share > 0.97)
        #expect(link.run(seconds: 5).delay < 6)
    }

    @Test func aPathThatBecomesLongerCostsNoThroughput() {
        var link = self.settled()
        link.jitter = { _ in 30 }
        #expect(link.run(seconds: 60).share > 0.97)
    }

    @Test(arguments: [2.0, 5, 10, 40], 1...3 as ClosedRange<UInt64>)
    func jitterCostsLittleThroughput(most: Double, seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let delays = (0...2_000).map { _ in Double.random(in: 0...most, using: &random) }
        var link = Bottleneck(megabits: 100, roundTrip: 20)
        link.jitter = { delays[$0 / 30] }
        #expect(link.run(seconds: 60).share > 0.95)
    }

    @Test func ofTwoLinksInOneQueueTheSlowerCatchesUp() throws {
        func gain(rate: Double) throws -> Double {
            var path = TCPSample(
                roundTrip: .milliseconds(40), shortestRoundTrip: .milliseconds(20), delivered: 0, segment: 1_448,
                congestionWindow: .max)
            var control = try #require(PacingControl(path, rate: rate))
            path.roundTrip = .microseconds(23_500)
            control.update(path, rate: rate)
            return control.limit / rate
        }
        #expect(try gain(rate: 3e6) > 1)
        #expect(try gain(rate: 9e6) < 1)
    }

    /// The kernel counts headers against the limit, and BBR stays a little below it.
    @Test func anEmptyQueueEndsALimitThatTheKernelDoesNotQuiteReach() throws {
        var path = TCPSample(
            roundTrip: .milliseconds(95), shortestRoundTrip: .milliseconds(30), delivered: 0, segment: 1_448,
            congestionWindow: .max)
        var control = try #require(PacingControl(path, rate: 0.36e6))
        path.roundTrip = .milliseconds(33)
        for _ in 0..<20 where control.ownsTheQueue { control.update(path, rate: control.limit * 0.96) }
        #expect(!control.ownsTheQueue)
    }

    @Test func aDipIsNotTakenForTheLinesRate() {
        var pacer = Pacer()
        func run(_ rounds: Range<Int64>, rate: Double, milliseconds: Int) {
            let path = TCPSample(
                roundTrip: .milliseconds(milliseconds), shortestRoundTrip: .milliseconds(20), delivered: 0, segment: 1_448,
                congestionWindow: .max)
            for round in rounds {
                pacer.endRound(path, rate: rate, receiveRate: 0, now: Instant(nanoseconds: round * 100_000_000))
            }
        }
        run(0..<20, rate: 6e6, milliseconds: 20)
        run(20..<310, rate: 0.9e6, milliseconds: 100)
        #expect(pacer.limit == nil)
        run(310..<322, rate: 0.9e6, milliseconds: 100)
        #expect(pacer.limit != nil)
    }

    /// As on DSL, where an upload's queue delays the ACKs. A limit would hold the download to the rate of the upload.
    @Test(arguments: [(0.1e6, true), (0.6e6, false), (0.8e6, true)])
    func ofTwoEndsWithSimilarRatesOnlyTheSlowerPaces(receiveRate: Double, isPaced: Bool) {
        var pacer = Pacer()
        let path = TCPSample(
            roundTrip: .milliseconds(80), shortestRoundTrip: .milliseconds(20), delivered: 0, segment: 1_448,
            congestionWindow: .max)
        for _ in 0..<3 { pacer.endRound(path, rate: 0.7e6, receiveRate: receiveRate, now: Instant(nanoseconds: 0)) }
        #expect((pacer.limit != nil) == isPaced)
    }

    @Test func theLimitEndsWithTheTransfer() {
        var link = self.settled()
        link.limits.wrote(isFull: false, now: link.now + .seconds(1)) { nil }
        #expect(link.limits.pacingRate == nil)
    }

    @Test func waitingARoundTripForCreditIsNotTheEndOfTheTransfer() {
        var link = Bottleneck(megabits: 100, roundTrip: 400)
        link.run(seconds: 10)
        link.limits.wrote(isFull: false, now: link.now + .milliseconds(400)) { nil }
        #expect(link.limits.pacingRate != nil)
    }

    @Test func aLinkThatIsNotFullAsksTheKernelNothing() {
        var limits = LinkLimits()
        limits.wrote(isFull: false, now: Instant(nanoseconds: 0)) {
            Issue.record("asked")
            return nil
        }
    }

    @Test(arguments: [(50, 12e6), (20_000, 100e6), (200_000, 2e9), (20_000, 0)])
    func nearFastAndStuckLinksAreLeftAlone(microseconds: Int, rate: Double) {
        let path = TCPSample(
            roundTrip: .seconds(1), shortestRoundTrip: .microseconds(microseconds), delivered: 0, segment: 1_448,
            congestionWindow: .max)
        #expect(PacingControl(path, rate: rate) == nil)
    }
}
