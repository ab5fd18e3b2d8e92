import AdminModel
import ClusterAPI
import Daemon
import Support
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct ClusterRiskTests {
    private let start = Instant(nanoseconds: 0)

    private func lastingProblem(of all: [String], _ change: (inout QuorumWatch.Voters) -> Void = { _ in }) -> String? {
        var voters = QuorumWatch.Voters(own: "c1", isLeader: true, all: all, able: Set(all), linked: Set(all.dropFirst()))
        change(&voters)
        var watch = QuorumWatch()
        #expect(watch.problem(with: voters, now: self.start) == nil)
        return watch.problem(with: voters, now: self.start + QuorumWatch.gracePeriod)
    }

    @Test func aQuorumThatOneLossWouldEndIsReportedByTheLeader() {
        #expect(self.lastingProblem(of: ["c1"]) == nil)
        #expect(self.lastingProblem(of: ["c1", "c2", "c3"]) == nil)
        #expect(self.lastingProblem(of: ["c1", "c2"])?.contains("add a third") == true)
        #expect(self.lastingProblem(of: ["c1", "c2"]) { $0.isLeader = false } == nil)
        #expect(self.lastingProblem(of: ["c1", "c2"]) { $0.isWaived = true } == nil)
        let degraded = self.lastingProblem(of: ["c1", "c2", "c3"]) { ($0.able, $0.isWaived) = (["c1", "c2"], true) }
        #expect(degraded?.hasPrefix("depends on each of c1, c2, while c3 cannot vote") == true)
        #expect(self.lastingProblem(of: ["c1", "c2", "c3", "c4", "c5"]) { $0.able.remove("c5") } == nil)
    }

    @Test func twoVotersThatHearEachOtherOnlyThroughAThirdDependOnIt() {
        let problem = self.lastingProblem(of: ["c1", "c2", "c3"]) { ($0.isLeader, $0.linked) = (false, ["c2"]) }
        #expect(problem?.hasPrefix("depends on c2, because this server has no link to c3") == true)
        #expect(self.lastingProblem(of: ["c1", "c2", "c3", "c4", "c5"]) { $0.linked.remove("c5") } == nil)
    }

    @Test func aClockIsJudgedAgainWhenThisMachinesIsSet() {
        let clock = RemoteClock(time: 1_000_000, readAt: self.start)
        let later = self.start + .seconds(600)
        #expect(clock.lead(over: 1_600_000 + 59_000, now: later) == nil)
        #expect(clock.lead(over: 1_600_000 + 300_000, now: later) == -300_000)
    }

    @Test func aServerBlamesItsOwnClockOnlyIfNoPeerAgrees() {
        func finding(_ times: [String: Int64]) -> String? {
            RemoteClock.finding(
                amongPeers: times.mapValues { RemoteClock(time: $0, readAt: self.start) }, own: 300_000, now: self.start)?
                .message
        }
        #expect(finding([:]) == nil)
        #expect(finding(["c2": 0, "c3": 300_000]) == nil)
        #expect(finding(["c2": 0, "c3": 0])?.hasPrefix("is 5m00s ahead of c2's") == true)
    }

    @Test(arguments: [true, false]) func aWorkersClockIsWrongOnlyIfAllItsServersSaySo(peerAgrees: Bool) throws {
        var skewed = WorkerLink(isAttached: true)
        skewed.details.report = DaemonReport(findings: [RemoteClock.finding(lead: 300_000, over: "c1")])
        var forwarded = peerAgrees ? skewed : WorkerLink(isAttached: true)
        forwarded.details.isForwarded = true
        var sent = FleetReport(sequence: 0, items: [.init(name: "w1", history: WorkerHistory(), link: forwarded)])
        sent.time = 1_800_000_000_000
        let received = try FleetReport(message: sent.message)
        #expect(received == sent)
        var ledger = FleetLedger(server: "c1", now: 1_000)
        ledger.merge(received.items, from: "c2", now: 1_000)
        let sample = SessionSample(name: "w1", version: "0.8.0", address: "10.0.0.1:1", link: skewed, isSeen: true)
        ledger.update([sample], elsewhere: ["w1": ["c2"]], enrolled: ["w1"], now: 1_000)
        let row = try #require(ledger.page(ListQuery()).rows.first)
        #expect(row.findings?.map(\.risk) == (peerAgrees ? [.clock] : nil))
        #expect(row.links.map(\.forwarded) == [nil, true])
    }
}
