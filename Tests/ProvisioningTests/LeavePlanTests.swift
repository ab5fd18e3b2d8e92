import AdminModel
import Provisioning
import Settings
import Support
import Testing

@Suite struct LeavePlanTests {
    private func summaries(voters: [String]?, force: Bool = false) throws -> [String] {
        let process = ProcessStatus(
            pid: 1, startedAt: Timestamp(milliseconds: 0), uptimeSeconds: 0, memoryBytes: 0, memoryBudgetBytes: 0,
            residentBytes: 0, openFds: 0)
        let status = voters.map {
            ServerStatus(
                name: "c1", voters: $0, ready: true, draining: false, clients: 0, streams: 0, services: [], process: process)
        }
        return try LeavePlan(controller: initialised(), status: status, force: force).steps().map(\.summary)
    }

    @Test func aControllerGivesUpItsVoteWhileItStillRuns() throws {
        #expect(
            try summaries(voters: ["c1", "c2"]) == [
                "remove c1 from the voters", "stop and disable gotunnel-server", "remove /var/lib/gotunnel/server",
                "remove /etc/gotunnel/secrets/cluster-secret", "remove /etc/gotunnel/server.yaml",
                "remove /etc/systemd/system/gotunnel-server.service.d/gotunnelctl-low-port.conf",
                "remove /etc/gotunnel/server.setup",
            ])
        #expect(try summaries(voters: ["c2"]).first == "stop and disable gotunnel-server")
    }

    @Test func whatCouldLoseDataNeedsConfirmation() throws {
        #expect(try summaries(voters: ["c1"]).first == "Leave anyway?")
        #expect(try summaries(voters: nil, force: true).first == "Leave anyway?")
        expectRefusal(.unavailable, "--force") { try summaries(voters: nil) }
    }

    @Test func aWorkerDrainsBeforeItIsRevokedAndKeepsItsEdits() throws {
        var existing = try joinedWorker()
        existing.configuration? += "# mine\n"
        let steps = LeavePlan(worker: existing) { _, _ in .done }.steps().map(\.summary)
        #expect(steps.starts(with: ["stop and disable gotunnel-client", "revoke the token of w1"]))
        #expect(steps.contains("save /etc/gotunnel/client.yaml") && !steps.contains("remove /etc/gotunnel/client.yaml"))
    }

    @Test func aCloneAsksBeforeItRevokes() throws {
        var existing = try joinedWorker()
        let first = { (plan: LeavePlan) in plan.steps().first?.summary }
        #expect(first(LeavePlan(worker: existing, elsewhere: ["192.0.2.1:5"]) { _, _ in .done }) == "Revoke w1 anyway?")
        existing.record?.hostName = "another"
        #expect(first(LeavePlan(worker: existing) { _, _ in .done }) == "Revoke w1 anyway?")
        #expect(!LeavePlan(worker: existing, revoke: nil).steps().contains { $0.summary.lowercased().contains("revoke") })
    }

    @Test func anUnfinishedJoinsPortIsClosedUnlessTheOperatorHasAConfiguration() {
        var existing = Installation(.client, on: managed)
        existing.pendingJoin = "damaged"
        func closesPort() -> Bool {
            LeavePlan(worker: existing, revoke: nil).steps(firewall: [.task("close") { .done }]).contains {
                $0.summary == "close"
            }
        }
        #expect(closesPort())
        existing.configuration = "client: {}"
        #expect(!closesPort())
    }

    @Test func aHandWrittenSetupIsLeftAlone() throws {
        var existing = Installation(.client, on: managed)
        #expect(try !LeavePlan.isNeeded(existing))
        existing.configuration = "client: {}"
        expectRefusal(.configuration, "not written by gotunnelctl") { try LeavePlan.isNeeded(existing) }
        existing.pendingJoin = "damaged"
        #expect(LeavePlan(worker: existing) { _, _ in .done }.steps().map(\.summary) == ["remove /etc/gotunnel/client.joining"])
    }
}
