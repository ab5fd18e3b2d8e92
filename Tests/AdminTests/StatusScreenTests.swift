import AdminModel
import AdminOutput
import Support
import Testing

@Suite struct StatusScreenTests {
    private func text(_ status: DaemonStatus, isVerbose: Bool = false) -> String {
        let now = Timestamp(milliseconds: Samples.time.milliseconds + 250_000)
        return StatusScreen(width: 80, isVerbose: isVerbose, now: now).text(of: status)
    }

    private var controller: ServerStatus {
        var status = Samples.server
        status.role = .follower
        status.leader = "c2"
        status.voters = ["c2", "c3", status.name]
        status.peers = [
            PeerStatus(name: "c2", addr: "10.0.0.12:17000", state: .alive, rttSeconds: 0.001),
            PeerStatus(name: "c3", addr: "10.0.0.13:17000", state: .dead),
        ]
        status.workers = WorkerTotals(online: 2, offline: 1, offlineNames: ["w3"])
        status.findings = [ReportedFinding(subject: "disk", message: "it is full")]
        status.services = []
        return status
    }

    @Test func aControllerBeginsWithWhoIsOnlineAndWhatIsWrong() {
        #expect(
            self.text(.server(self.controller)) == """
                The controller controller-1 is ready.
                  controllers   2 of 3 online, c2 leads
                  workers       2 of 3 online
                  version       0.8.0, up 12s

                WARNING: 1 worker is offline: w3
                WARNING: disk: it is full

                PEER  ADDR             STATE      RTT  VERSION
                c2    10.0.0.12:17000  online  1.0 ms  -
                c3    10.0.0.13:17000  dead         -  -

                """)
    }

    @Test func theCountersComeLastAndOnlyOnRequest() {
        for status in [DaemonStatus.server(self.controller), .client(Samples.client)] {
            let verbose = self.text(status, isVerbose: true)
            #expect(verbose.hasPrefix(self.text(status)) && verbose.hasSuffix("tls openssl (3.5)\n"))
            #expect(!self.text(status).contains("sessions"))
        }
    }

    @Test func aRefusedWorkerGivesTheWholeReasonOnce() {
        let reason = String(repeating: "refused ", count: 30) + "so do this"
        var status = Samples.client
        status.ready = false
        status.reason = "no link to a server: \(reason)"
        status.links = ["a:1", "b:1"].map { LinkStatus(server: nil, addr: $0, state: .down, since: Samples.time, reason: reason) }
        status.forwards = []
        status.exposures = []
        #expect(
            self.text(.client(status)) == """
                The worker k8s-worker-01 is NOT READY: it has no link to a controller.
                  version       0.8.0, up 12s

                SERVER  ADDR  LINK  RTT  SINCE
                -       a:1   down    -  4m10s ago
                  \(reason)
                -       b:1   down    -  4m10s ago
                  for the same reason

                """)
    }
}
