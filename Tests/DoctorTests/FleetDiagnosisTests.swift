import AdminModel
import Testing

@testable import Doctor

@Suite struct FleetDiagnosisTests {
    @Test func aLostVoteIsNotCounted() {
        func findings(lost: [String], c2: PeerStatus.State = .alive, role: ServerStatus.Role = .follower) -> [Finding] {
            let peers = [PeerStatus(name: "c2", addr: "", state: c2), PeerStatus(name: "c3", addr: "", state: .alive)]
            let facts = server {
                ($0.role, $0.leader, $0.voters, $0.peers, $0.lostVotes) = (role, "c2", ["c1", "c2", "c3"], peers, lost)
            }
            return QuorumDiagnosis.findings(facts, configuredEngine: .embedded)
        }
        for (name, found) in [("c3", findings(lost: ["c3"])), ("c1", findings(lost: [], role: .learner))] {
            #expect(found.count == 2 && found[0].says(.warning, "2 of 3") && found[1].says(.warning, "cluster add \(name)"))
        }
        #expect(findings(lost: ["c3"], c2: .dead)[0].says(.fault, "1 of 3", "bring back c2"))
        #expect(findings(lost: ["c2", "c3"])[0].says(.fault, "Recover from a lost majority"))
    }

    @Test func offlineWorkersAndUnhealthyExposuresAreNamed() {
        func findings(offline: Int = 0, unhealthy: Page<ExposureRow>? = Page(rows: [], total: 0)) -> [Finding] {
            let totals = WorkerTotals(online: 3, offline: offline, offlineNames: Array(["w1", "w2"].prefix(offline)))
            return FleetDiagnosis.findings(server { $0.workers = totals }, unhealthy: unhealthy)
        }
        #expect(findings().map(\.status) == [.ok])
        #expect(findings(unhealthy: nil).map(\.status) == [.skipped])
        #expect(findings(offline: 5).blames(.workers, .warning, "5 workers are offline: w1, w2 and 3 more"))
        let row = ExposureRow(client: "w3", name: "web", port: nil, healthy: false, servers: [], reason: "its target is down")
        let found = findings(unhealthy: Page(rows: [row], total: 4))
        #expect(found.count == 2 && found[0].says(.warning, "web of w3", "doctor on w3") && found[1].says(.warning, "3 more"))
        var blocked: ExposureRow = row
        blocked.blockedOn = "c1"
        #expect(findings(unhealthy: Page(rows: [blocked], total: 1)).map(\.remedy) == [nil])
    }

    @Test func aTakenPortIsToldByItsCause() {
        var exposure = ExposureStatus(name: "ssh", target: "127.0.0.1:22", port: 20_022, healthy: false, reason: "in any words")
        exposure.cause = .portTaken
        let status = ClientStatus(
            name: "w1", ready: true, links: [], streams: 0, forwards: [], exposures: [exposure], process: process())
        #expect(DaemonDiagnosis.services(daemon(.running(.client(status))))[0].says(.fault, "remote_port"))
    }

    @Test(arguments: [
        ("connection refused", [String](), "start 127.0.0.1:22"),
        ("c1: exposure ssh is not allowed: add it to server.clients", ["c1"], nil),
    ])
    func aTargetIsBlamedOnlyIfNoServerHasRefused(reason: String, refusedBy: [String], remedy: String?) {
        var exposure = ExposureStatus(name: "ssh", target: "127.0.0.1:22", port: 20_022, healthy: false, reason: reason)
        exposure.refusedBy = refusedBy
        let status = ClientStatus(
            name: "w1", ready: true, links: [], streams: 0, forwards: [], exposures: [exposure], process: process())
        let found = DaemonDiagnosis.services(daemon(.running(.client(status))))
        #expect(found.blames(.services, .fault, reason))
        #expect(remedy.map { found[0].remedy?.contains($0) == true } ?? (found[0].remedy == nil))
    }
}
