import Support
import Testing
import TunnelWire

@testable import TunnelClient

@Suite struct ReportPlanTests {
    private static let finding = DaemonReport(findings: [.init("tcp/9100", "refused")])
    private var plan = ReportPlan<String>()
    private var time: Int64 = 0
    private var now = Instant(nanoseconds: 0)

    private mutating func told(_ report: DaemonReport, _ sessions: KeyValuePairs<String, Int> = ["c1": 0, "c2": 0]) -> [String] {
        self.plan.frames(for: report, to: sessions.map { ($0, $1) }, time: self.time, now: self.now).map(\.0)
    }

    @Test mutating func theClockIsToldAtFirstWhenItIsSetAndEachHour() {
        #expect(self.told(DaemonReport()) == ["c1", "c2"])
        (self.time, self.now) = (3_000_000, self.now + .seconds(3_000))
        #expect(self.told(DaemonReport()) == [])
        self.time -= 60_000
        #expect(self.told(DaemonReport()) == ["c1", "c2"])
        (self.time, self.now) = (self.time + 3_600_000, self.now + .seconds(3_600))
        #expect(self.told(DaemonReport()) == ["c1", "c2"])
    }

    @Test mutating func onlyChangesAreSent() {
        _ = self.told(DaemonReport())
        #expect(self.told(DaemonReport()) == [])
        #expect(self.told(Self.finding) == ["c1", "c2"])
        #expect(self.told(Self.finding) == [])
        #expect(self.told(DaemonReport()) == ["c1", "c2"])
    }

    @Test mutating func aNewOrResumedSessionIsToldAgain() {
        _ = self.told(Self.finding)
        #expect(self.told(Self.finding, ["c1": 1, "c2": 0, "c3": 0]) == ["c1", "c3"])
    }

    @Test mutating func aNewProcessWithdrawsWhatTheOldOneReported() { #expect(self.told(DaemonReport(), ["c1": 1]) == ["c1"]) }

    @Test mutating func directTrafficWaitsForAServerAndGoesToOneOnly() {
        self.plan.countDirect(sent: 1, received: 10)
        #expect(self.told(DaemonReport(), [:]) == [])
        self.plan.countDirect(sent: 2, received: 20)
        let frames = self.plan.frames(for: Self.finding, to: [("c1", 0), ("c2", 0)], time: 0, now: self.now).map(\.1)
        #expect(frames.map(\.directSent) == [3, 0])
        #expect(frames.map(\.directReceived) == [30, 0])
    }
}
