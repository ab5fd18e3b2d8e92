import Testing
import Timing

@testable import TunnelTransport

@Suite struct PollingPolicyTests {
    /// Of 20 000 messages, or other events, that come `gap` apart: the share that finds the loop polling, and the time polled for each.
    private func run(
        gap: Duration, turn: Duration = .microseconds(4), yield: Duration = .microseconds(1),
        event: (inout PollingPolicy, Moment) -> Void = { $0.message(now: $1) }
    ) -> (Double, Duration) {
        var policy = PollingPolicy()
        var (now, awake, polled) = (Moment(nanoseconds: 0), 0, Duration.zero)
        for _ in 0..<20_000 {
            if policy.isPolling { awake += 1 }
            event(&policy, now)
            let next = now + gap
            while policy.isPolling, now < next {
                (now, polled) = (now + turn, polled + turn)
                policy.idled(for: turn, yield: yield, now: now)
            }
            now = max(now, next)
        }
        return (Double(awake) / 20_000, polled / 20_000)
    }

    @Test func messagesThatFollowCloselyFindItAwake() { #expect(self.run(gap: .microseconds(40)).0 > 0.9) }

    @Test(arguments: [Duration.microseconds(300), .seconds(1)]) func pollingInVainCostsNoMoreThanTheAllowance(gap: Duration) {
        let (awake, polled) = self.run(gap: gap)
        #expect(awake == 0 && polled > .zero && polled <= .microseconds(4))
    }

    @Test func openingsFindItAwakeWhereMessagesWouldNot() {
        #expect(self.run(gap: .microseconds(150)) { $0.opening(now: $1) }.0 > 0.9)
        #expect(self.run(gap: .microseconds(150)).0 < 0.2)
    }

    @Test func whileStreamsAreOpenedItPollsLonger() {
        var policy = PollingPolicy()
        func poll(at now: Moment) -> Duration {
            policy.message(now: now)
            var polled = Duration.zero
            while policy.isPolling {
                polled += .microseconds(4)
                policy.idled(for: .microseconds(4), yield: .microseconds(1), now: now + polled)
            }
            return polled
        }
        let later = Moment(nanoseconds: 1_000_000_000)
        for _ in 0..<100 { policy.opening(now: Moment(nanoseconds: 0)) }
        policy.opening(now: later)
        #expect(poll(at: later) == .microseconds(500))
        #expect(poll(at: later + .milliseconds(5)) == .microseconds(200))
    }

    @Test func aRareOpeningCostsNoMoreThanOneSleepAndTheAllowance() {
        #expect(self.run(gap: .milliseconds(100)) { $0.opening(now: $1) }.1 <= .microseconds(84))
    }

    @Test func besideABusyProgramItSleeps() {
        #expect(self.run(gap: .microseconds(40), turn: .milliseconds(3), yield: .milliseconds(3)).0 < 0.01)
    }
}
