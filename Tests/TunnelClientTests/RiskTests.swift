import AdminModel
import Support
import Testing
import TunnelWire

@testable import Daemon
@testable import TunnelClient

@Suite struct RedundancyWatchTests {
    private static let three: [String: String?] = ["c1": "192.0.2.1:17000", "c2": "192.0.2.2:17000", "c3": "192.0.2.3:17000"]
    private var watch = RedundancyWatch()

    private mutating func status(at seconds: Int, _ change: (inout RedundancyWatch.Links) -> Void = { _ in }) -> RedundancyStatus
    {
        var links = RedundancyWatch.Links(announced: Self.three, direct: ["c1"], wanted: 3)
        change(&links)
        return self.watch.status(of: links, now: Instant(nanoseconds: 0) + .seconds(seconds))
    }

    @Test mutating func oneLinkOfItsOwnCountsOnceItHasLasted() {
        #expect(self.status(at: 0).state == .pending)
        #expect(self.status(at: 14) { $0.direct = ["c1", "c3"] }.state == .redundant)
        #expect(self.status(at: 16).state == .pending)
        let status = self.status(at: 31)
        #expect(status.state == .dependent)
        #expect(status.reason?.hasPrefix("depends on c1, and does not reach c2, c3 at 192.0.2.2:17000, 192.0.2.3:17000;") == true)
    }

    @Test mutating func aSecondLinkThatKeepsComingAndGoingIsNoRedundancy() {
        var states: [RedundancyStatus.State] = []
        for start in stride(from: 0, to: 80, by: 20) {
            _ = self.status(at: start)
            states.append(self.status(at: start + 10) { $0.direct = ["c1", "c3"] }.state)
        }
        #expect(states == [.redundant, .redundant, .redundant, .dependent])
        #expect(self.status(at: 200) { $0.direct = ["c1", "c3"] }.state == .redundant)
    }

    @Test mutating func whatTheOperatorHasMeantIsNoFinding() {
        _ = self.status(at: 0)
        #expect(self.status(at: 60) { $0.isWaived = true } == RedundancyStatus(.waived, controllers: ["c1"]))
        #expect(self.status(at: 61) { $0.wanted = 1 }.state == .unchecked)
        #expect(self.status(at: 62) { $0.announced = ["c1": "192.0.2.1:17000"] }.state == .unchecked)
    }

    @Test(arguments: [
        ("192.0.2.9:443", "alone answers at 192.0.2.9:443"), (nil, "is not dialled by c2, c3"),
        (String(repeating: "x", count: 90), "no other"),
    ])
    mutating func theReasonFitsTheWayAndAReport(address: String?, words: String) throws {
        let reason = try #require(self.status(at: 0) { $0.announced = Self.three.mapValues { _ in address } }.reason)
        #expect(reason.contains(words) && reason.contains("redundancy: {workers: false}") && reason.utf8.count <= Limits.text)
    }
}

@Suite struct RiskScheduleTests {
    @Test func aFindingCountsAtItsSecondSightAndEndsAtOnce() {
        var schedule = RiskSchedule()
        let found = [DaemonReport.Finding(.dns, "fails")]
        #expect(schedule.pause(heartbeatInterval: .seconds(1)) == .seconds(30))
        #expect(schedule.confirm(found) == [])
        #expect(schedule.pause(heartbeatInterval: .seconds(1)) == .seconds(5))
        #expect(schedule.confirm(found) == found)
        #expect(schedule.confirm([]) == [])
        #expect(schedule.confirm(found) == [])
    }

    @Test func aMeteredLineGetsFewerLookups() {
        #expect(RiskSchedule().pause(heartbeatInterval: .seconds(60)) == .seconds(1_800))
    }
}
