import Support
import Testing

@testable import TunnelTransport

/// The path's shortest round trip is 30 ms. Windows and rates are shares of those at the start.
@Suite struct AlgorithmChoiceTests {
    private var choice = AlgorithmChoice()
    private var now = Instant(nanoseconds: 0)

    init() { self.run(rounds: 10, milliseconds: 35) }

    @discardableResult
    private mutating func run(
        rounds: Int, milliseconds: Int, window: Double = 1, rate: Double = 1, received: Double = 0.05, hasLoss: Bool = false,
        pacing: Pacer.Effect = .unlimited
    ) -> AlgorithmChoice.Algorithm {
        let path = TCPSample(
            roundTrip: .milliseconds(milliseconds), shortestRoundTrip: .milliseconds(30), delivered: 0, segment: 1_448,
            congestionWindow: Int(window * 100_000))
        for _ in 0..<rounds {
            self.now = self.now + path.roundTrip
            self.choice.endRound(
                .init(path: path, rate: rate * 1e6, receiveRate: received * 1e6, hasLoss: hasLoss), pacing: pacing,
                now: self.now)
        }
        return self.choice.algorithm
    }

    /// BBR's window follows the rate after ten rounds.
    @discardableResult
    private mutating func decline(received: Double = 0.05) -> AlgorithmChoice.Algorithm {
        self.run(rounds: 10, milliseconds: 100, rate: 0.7, received: received)
        return self.run(rounds: 4, milliseconds: 110, window: 0.7, rate: 0.5, received: received)
    }

    @Test mutating func aWindowThatCostsThroughputGetsCubicForThirtySeconds() {
        #expect(self.decline() == .cubic)
        #expect(self.run(rounds: 290, milliseconds: 100) == .cubic)
        #expect(self.run(rounds: 10, milliseconds: 100) == .bbr)
    }

    @Test mutating func aLineThatHasBecomeSlowerKeepsBBR() {
        #expect(self.run(rounds: 10, milliseconds: 300, rate: 0.2) == .bbr)
        #expect(self.run(rounds: 100, milliseconds: 80, window: 0.25, rate: 0.2) == .bbr)
    }

    @Test mutating func neitherBBRsOwnPauseNorThePacerIsADecline() {
        self.run(rounds: 10, milliseconds: 100)
        #expect(self.run(rounds: 2, milliseconds: 80, window: 0.05, rate: 0.05) == .bbr)
        self.run(rounds: 10, milliseconds: 100)
        #expect(self.run(rounds: 20, milliseconds: 80, window: 0.7, rate: 0.7, pacing: .draining) == .bbr)
    }

    @Test(arguments: [
        ([0.2, 0.3, 0.4, 0.5, 0.6], 0, true), ([1, 0.9, 0.8, 0.7, 0.6], 0, true), ([1, 0.9, 0.8, 0.7, 0.6], 5, false),
        ([1, 0.6, 1, 0.6, 1], 0, false), ([0.2, 0.3, 0.4, 0.5], 0, false),
    ])
    mutating func aRoundTripThatIgnoresTheRateGetsCubic(rates: [Double], shortening: Int, isCubic: Bool) {
        for (round, rate) in rates.enumerated() {
            self.run(rounds: 1, milliseconds: 100 - round * shortening, rate: rate, received: 0)
        }
        #expect((self.choice.algorithm == .cubic) == isCubic)
    }

    /// A slow line's target delay is long and steady too, so a limit that only holds it proves nothing.
    @Test(arguments: [(Pacer.Effect.draining, true), (.holding, false)])
    mutating func aCutThatDoesNotShortenTheRoundTripGetsCubic(pacing: Pacer.Effect, isCubic: Bool) {
        for rate in [0.3, 0.36, 0.29, 0.29, 0.26] { self.run(rounds: 1, milliseconds: 96, rate: rate, pacing: pacing) }
        #expect((self.choice.algorithm == .cubic) == isCubic)
    }

    @Test mutating func lossesWithoutAQueueGetBBRForTenSeconds() {
        self.decline()
        #expect(self.run(rounds: 3, milliseconds: 400, hasLoss: true) == .cubic)
        #expect(self.run(rounds: 1, milliseconds: 35, hasLoss: true) == .cubic)
        #expect(self.run(rounds: 1, milliseconds: 35, hasLoss: true) == .bbr)
        #expect(self.decline() == .bbr)
        self.run(rounds: 300, milliseconds: 35)
        #expect(self.decline() == .cubic)
    }

    @Test mutating func aLongerRouteThatLosesPacketsGetsBBRBack() {
        self.decline()
        #expect(self.run(rounds: 110, milliseconds: 200, hasLoss: true) == .bbr)
    }

    @Test mutating func onlyTheFarBusierEndGetsCubic() {
        #expect(self.decline(received: 0.4) == .bbr)
        #expect(self.decline(received: 0.1) == .cubic)
        #expect(self.run(rounds: 1, milliseconds: 100, received: 2) == .bbr)
    }
}
