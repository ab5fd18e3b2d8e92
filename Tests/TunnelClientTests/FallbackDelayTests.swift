import Support
import Testing

@testable import TunnelClient

@Suite struct FallbackDelayTests {
    private let start = Instant(nanoseconds: 0)

    @Test func theLANWaitsForTheServerThatWasHeardLast() {
        var delay = FallbackDelay(now: self.start)
        #expect(delay.end == self.start + .seconds(2))
        delay.note(heard: self.start + .seconds(60), isServerRestarting: false)
        delay.note(heard: self.start + .seconds(30), isServerRestarting: false)
        #expect(delay.end == self.start + .seconds(62))
    }

    @Test func aResumedSessionDoesNotEndTheWaitForAnUpgradedServersDevice() {
        var delay = FallbackDelay(now: self.start)
        delay.note(heard: self.start + .seconds(60), isServerRestarting: true)
        delay.note(heard: self.start + .seconds(61), isServerRestarting: false)
        #expect(delay.end == self.start + .seconds(70))
    }
}
