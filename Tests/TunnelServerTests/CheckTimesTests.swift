import Settings
import Testing

@testable import TunnelServer

@Suite struct CheckTimesTests {
    /// A reload that shortens the interval takes effect without waiting for the old one.
    @Test func aShorterIntervalCountsAtOnce() {
        var service = ServiceSettings(name: "apiserver", targets: [])
        service.health.interval = .seconds(300)
        var times = CheckTimes()
        let now = ContinuousClock.now
        #expect(times.look(at: [service], now: now).due == ["apiserver"])
        times.checked("apiserver")
        #expect(times.look(at: [service], now: now + .seconds(10)).due.isEmpty)
        service.health.interval = .seconds(2)
        #expect(times.look(at: [service], now: now + .seconds(10)).due == ["apiserver"])
        times.checked("apiserver")
        #expect(times.look(at: [service], now: now + .seconds(11)).due.isEmpty)
    }
}
