import AdminModel
import Support
import Testing

@testable import TunnelServer

@Suite struct NodeListingTests {
    private func listing(_ change: (inout ServerStatus) -> Void = { _ in }) -> NodeListing {
        let now = Timestamp(milliseconds: 60_000)
        let process = ProcessStatus(
            pid: 1, startedAt: now, uptimeSeconds: 0, memoryBytes: 0, memoryBudgetBytes: 1, residentBytes: 0, openFds: 0)
        var status = ServerStatus(
            name: "c2", role: .leader, leader: "c2", voters: ["c2"], ready: true, draining: false, clients: 0, streams: 0,
            services: [], process: process)
        change(&status)
        return NodeListing(status: status, now: now)
    }

    @Test func everyControllerIsListedWithItsVote() {
        let rows = self.listing { status in
            status.voters = ["c1", "c2", "c3"]
            status.lostVotes = ["c1"]
            status.peers = [
                PeerStatus(name: "c1", addr: "a:1", state: .alive), PeerStatus(name: "c4", addr: "b:1", state: .dead),
            ]
        }.rows
        #expect(rows.map(\.name) == ["c1", "c2", "c3", "c4"])
        #expect(rows.map(\.vote) == [.lost, .leader, .voter, .learner])
        #expect(rows.map(\.state) == [.online, .online, .offline, .offline])
        #expect(rows.map(\.findings.count) == [1, 0, 1, 1])
    }

    @Test func aBrokenRouteComesFirstAndAnOfflineWorkerHasOneFinding() {
        var listing = self.listing()
        var online = WorkerRow(name: "w1", state: .online, links: [.init(server: "c2", linked: true)])
        online.findings = [ReportedFinding(subject: "tcp/22", message: "refused")]
        listing.workers = [online, WorkerRow(name: "w2", state: .offline, lastSeen: Timestamp(milliseconds: 30_000))]
        listing.routes = ["w1", "w2"].map { RouteRow(destination: "x", kind: .nodeNetwork, via: .client($0), reason: "broken") }
        #expect(listing.rows[1].findings.map(\.text) == ["broken", "tcp/22: refused"])
        #expect(listing.rows[2].findings.map(\.text) == ["last seen 30s ago"])
        #expect(listing.rows.map(\.path) == ["this machine", "linked to c2", nil])
        listing.others = [.init(name: "revoked", address: "198.19.0.9"), .init(name: "sound", address: "10.0.0.9")]
        listing.routes.append(RouteRow(destination: "198.19.0.9", kind: .nodeNetwork, reason: "no worker has the address"))
        #expect(ListQuery(filter: "broken_route=true").page(of: listing.rows).rows.map(\.name) == ["w1", "revoked"])
    }

    @Test func aRefusedVoterThatHasNeverLinkedIsToldToo() {
        let refusal = "c3 runs 0.7.0: install 0.8.0 there first"
        let rows = self.listing { status in
            status.voters = ["c1", "c2", "c3"]
            status.peers = [PeerStatus(name: "a:1", addr: "a:1", state: .unlinked, reason: refusal)]
        }.rows
        #expect(rows.filter { $0.findings.first?.text == refusal }.map(\.name) == ["c3"])
    }

    @Test func anOutdatedMachineIsToldWhatToInstall() {
        var listing = self.listing { $0.peers = [PeerStatus(name: "c1", addr: "a:1", state: .dead, version: "gotunnel/0.6.0")] }
        listing.workers = [
            WorkerRow(name: "w1", state: .offline, version: "gotunnel/0.7.0"),
            WorkerRow(name: "w2", state: .online, version: "gotunnel/0.8.0"),
        ]
        #expect(
            listing.rows.map(\.findings.first?.text) == [
                "c1 runs 0.6.0: install 0.8.0 there first", nil, "w1 runs 0.7.0: install 0.8.0 there first", nil,
            ])
    }

    @Test func aWorkerThatReturnsAtOnceIsNoEvent() {
        var changes = PresenceChanges()
        changes.wentOffline("w1")
        changes.wentOffline("w2")
        changes.returned("w1")
        #expect(changes.offline == ["w2"] && changes.online.isEmpty)
    }
}
