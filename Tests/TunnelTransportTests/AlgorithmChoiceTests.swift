import Support
import Testing

@testable import TunnelTransport

/// The path's shortest round trip is 30 ms.
@Suite struct AlgorithmChoiceTests {
    private var choice = AlgorithmChoice()
    private var now = Instant(nanoseconds: 0)

    @discardableResult
    private mutating func run(
        rounds: Int, milliseconds: Int, received: Double = 0.05, hasLoss: Bool = false, isPaced: Bool = false
    ) -> AlgorithmChoice.Algorithm {
        let path = TCPSample(
            roundTrip: .milliseconds(milliseconds), shortestRoundTrip: .milliseconds(30), delivered: 0, segment: 1_448,
            congestionWindow: .max)
        for _ in 0..<rounds {
            self.now = self.now + path.roundTrip
            self.choice.endRound(
                .init(path: path, rate: 1e6, receiveRate: received * 1e6, hasLoss: hasLoss), isPaced: isPaced, now: self.now)
        }
        return self.choice.algorithm
    }

    @Test mutating func aRoundTripBeyondBBRsWindowGetsCubicUntilThereIsLoss() {
        #expect(self.run(rounds: 100, milliseconds: 60) == .bbr)
        #expect(self.run(rounds: 4, milliseconds: 90) == .cubic)
        #expect(self.run(rounds: 100, milliseconds: 30) == .cubic)
        #expect(self.run(rounds: 1, milliseconds: 35, hasLoss: true) == .bbr)
    }

    @Test mutating func aQueueThatThePacerEmptiesChangesNothing() {
        self.run(rounds: 2, milliseconds: 100)
        #expect(self.run(rounds: 20, milliseconds: 100, isPaced: true) == .bbr)
        #expect(self.run(rounds: 2, milliseconds: 100) == .bbr)
    }

    @Test mutating func anOverflowingQueueIsNoLossyLine() {
        self.run(rounds: 1, milliseconds: 35)
        #expect(self.run(rounds: 10, milliseconds: 400, hasLoss: true) == .cubic)
    }

    @Test mutating func aLongerRouteThatLosesPacketsGetsBBRBack() {
        self.run(rounds: 1, milliseconds: 35)
        #expect(self.run(rounds: 10, milliseconds: 200, hasLoss: true) == .cubic)
        #expect(self.run(rounds: 40, milliseconds: 200, hasLoss: true) == .bbr)
    }

    @Test mutating func aLossyLineKeepsBBRForTenSeconds() {
        self.run(rounds: 1, milliseconds: 35, hasLoss: true)
        #expect(self.run(rounds: 99, milliseconds: 100) == .bbr)
        #expect(self.run(rounds: 1, milliseconds: 100) == .cubic)
    }

    @Test mutating func onlyTheBusierEndGetsCubic() {
        #expect(self.run(rounds: 10, milliseconds: 100, received: 1.2) == .bbr)
        #expect(self.run(rounds: 1, milliseconds: 100, received: 0.8) == .cubic)
        #expect(self.run(rounds: 1, milliseconds: 100, received: 1.2) == .cubic)
        #expect(self.run(rounds: 1, milliseconds: 100, received: 10) == .bbr)
    }
}
