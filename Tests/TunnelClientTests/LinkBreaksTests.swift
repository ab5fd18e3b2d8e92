import Support
import Testing
import TunnelWire

@testable import TunnelClient

@Suite struct LinkBreaksTests {
    private var breaks = LinkBreaks()

    private func time(_ seconds: Int) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

    private mutating func flap(every seconds: Int, restarts: Bool = false) {
        var rng = SystemRandomNumberGenerator()
        var instance = WireID.random(using: &rng)
        for count in 1...4 {
            self.breaks.broke(to: "c1", instance: instance)
            if restarts { instance = .random(using: &rng) }
            self.breaks.linked(to: "c1", instance: instance, now: self.time(count * seconds))
        }
    }

    @Test mutating func fourBreaksInFiveMinutesAreReportedUntilTheLineHolds() {
        self.flap(every: 60)
        #expect(self.breaks.problem(now: self.time(241))?.hasPrefix("its link to c1 keeps breaking") == true)
        #expect(self.breaks.problem(now: self.time(361)) == nil)
    }

    @Test mutating func rareBreaksAreNoFinding() {
        self.flap(every: 120)
        #expect(self.breaks.problem(now: self.time(481)) == nil)
    }

    @Test mutating func theServersRestartsAreNotTheLinesFault() {
        self.flap(every: 5, restarts: true)
        #expect(self.breaks.problem(now: self.time(21)) == nil)
    }
}
