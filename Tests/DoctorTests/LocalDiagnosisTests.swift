import AdminModel
import Daemon
import Support
import Testing

@testable import Doctor

@Suite struct LocalDiagnosisTests {
    @Test(arguments: [
        ("/etc/gotunnel/server.yaml", "systemctl start gotunnel-server;"),
        ("/etc/gotunnel/client-b.yaml", "systemctl start gotunnel-client@b;"), ("my.yaml", "gotunnel-server --config my.yaml"),
    ])
    func aStoppedDaemonGetsTheCommandThatStartsIt(config: String, command: String) {
        #expect(DaemonDiagnosis.daemon(daemon(.stopped, config: config)).says(.fault, command))
    }

    @Test func aUnitThatWillNotStartIsNamedOnce() {
        func findings(_ facts: DaemonFacts, _ obstacle: SystemdUnit.Obstacle?) -> [Finding] {
            var facts: DaemonFacts = facts
            facts.unitObstacle = obstacle
            return [DaemonDiagnosis.daemon(facts)] + DaemonDiagnosis.boot(facts)
        }
        #expect(findings(server(), nil).problems.isEmpty)
        #expect(findings(server(), .disabled).blames(.daemon, .warning, "at boot", "run systemctl enable gotunnel-server"))
        #expect(findings(daemon(.stopped), .disabled).blames(.daemon, .fault, "run systemctl enable --now gotunnel-server"))
        #expect(
            findings(daemon(.stopped), .masked(untilBoot: false)).blames(.daemon, .fault, "systemctl unmask gotunnel-server &&"))
        #expect(findings(server(), .masked(untilBoot: true)).blames(.daemon, .warning, "unmask --runtime"))
    }

    @Test func aRunningDaemon() {
        #expect(DaemonDiagnosis.daemon(server()).says(.ok))
        #expect(DaemonDiagnosis.daemon(server { $0.version = "0.8.1" }).says(.warning, "gotunnelctl upgrade"))
        #expect(DaemonDiagnosis.daemon(daemon(.outdated("install 0.8.0 there first"))).says(.fault, "install 0.8.0"))
        #expect(DaemonDiagnosis.daemon(server { ($0.draining, $0.reason) = (true, "draining") }).says(.warning, "undrain"))
        #expect(DaemonDiagnosis.daemon(daemon(.forbidden("no permission"))).says(.skipped, "no permission"))
    }

    @Test func missingPrivilegesFailOnlyIfNothingCanBeChecked() {
        func statuses(isDecoded: Bool, isRoot: Bool) -> [Finding.Status] {
            DaemonDiagnosis.configuration(problems: ["x: permission denied"], notices: [], isDecoded: isDecoded, isRoot: isRoot)
                .map(\.status)
        }
        #expect(statuses(isDecoded: true, isRoot: false) == [.skipped])
        #expect(statuses(isDecoded: false, isRoot: false) == [.fault])
        #expect(statuses(isDecoded: true, isRoot: true) == [.fault])
    }

    @Test func congestionControl() {
        func finding(_ setting: String, inUse: String?, allowed: [String] = [], available: [String] = []) -> Finding {
            let resources = ResourceFacts(
                defaultCongestionControl: "cubic", allowedCongestionControl: allowed, availableCongestionControl: available)
            return MachineDiagnosis.congestion(setting: setting, inUse: inUse, resources: resources)
        }
        #expect(finding("auto", inUse: "bbr").says(.ok, "bbr"))
        #expect(finding("system", inUse: nil).says(.ok, "cubic"))
        #expect(finding("auto", inUse: nil, allowed: ["bbr"]).says(.ok, "bbr"))
        #expect(finding("auto", inUse: nil).says(.warning, "modprobe tcp_bbr"))
        #expect(finding("auto", inUse: "cubic", available: ["bbr"]).says(.warning, "tcp_allowed_congestion_control"))
        #expect(finding("auto", inUse: "cubic", allowed: ["bbr"], available: ["bbr"]).says(.warning, "new links"))
        #expect(
            MachineDiagnosis.congestion(setting: "auto", inUse: "cubic", linksOnCubic: 1, resources: .init()).says(
                .ok, "cubic serves 1"))
    }

    @Test func limits() {
        func findings(_ daemon: DaemonFacts = server(), _ change: (inout ResourceFacts) -> Void = { _ in }) -> [Finding] {
            var resources = ResourceFacts(descriptorLimit: 10_000)
            change(&resources)
            return MachineDiagnosis.limits(daemon: daemon, resources: resources, clientLimit: 10, stateDirectory: "/state")
        }
        #expect(findings().map(\.status) == [.ok])
        #expect(findings(server { $0.process = process(descriptors: 8_000) }).blames(.limits, .warning, "8000 of 10000"))
        #expect(findings(server { $0.process = process(descriptors: 9_968) }).blames(.limits, .fault, "LimitNOFILE"))
        #expect(findings(server { $0.process = process(memory: 800) }).blames(.limits, .fault, "memory_budget"))
        #expect(findings(server { $0.clients = 10 }).blames(.limits, .fault, "limits.clients"))
        #expect(findings { $0.descriptorLimit = 1_024 }.blames(.limits, .warning, "only 1024"))
        #expect(findings { $0.descriptorLimit = nil }.map(\.status) == [.skipped])
        #expect(findings { $0.conntrack = .init(used: 9, limit: 9) }.blames(.limits, .fault, "nf_conntrack_max"))
        #expect(findings(daemon(.stopped)) { $0.disk = StateDisk(freeBytes: 0) }.blames(.limits, .fault, "/state"))
        #expect(
            findings(server()) { $0.disk = StateDisk(freeBytes: 1 << 30, isReadOnly: true) }.blames(.limits, .fault, "read-only"))
    }

    @Test(arguments: [(31.0, nil, Finding.Status.ok), (29, nil, .warning), (-1, nil, .fault), (1, 2.0, .ok), (0.1, 2, .warning)])
    func expiry(daysLeft: Double, lifetime: Double?, status: Finding.Status) {
        func time(_ days: Double) -> Timestamp { Timestamp(seconds: (1_000 + days) * 86_400) }
        let expiry = Expiry(subject: "a.crt", date: time(daysLeft), start: lifetime.map { time(daysLeft - $0) }, remedy: "")
        #expect(MachineDiagnosis.expiry([expiry], isComplete: true, now: time(0)).map(\.status) == [status])
    }

    @Test func aTokensExpiryIsReadFromItsClaims() {
        func date(_ token: String) -> Int64? { ExpiryProbe.token(token, subject: "", remedy: "")?.date.wholeSeconds }
        // {"exp":1800000000,"iat":1} and {"iat":1}
        #expect(date("e30.eyJleHAiOjE4MDAwMDAwMDAsImlhdCI6MX0.x") == 1_800_000_000)
        #expect(date("e30.eyJpYXQiOjF9.x") == nil)
        #expect(date("abcdef.0123456789abcdef") == nil)
    }

    @Test func quorum() {
        func findings(_ states: PeerStatus.State..., leader: String? = "c1", voters: [String] = ["c1", "c2", "c3"]) -> [Finding] {
            let peers = zip(["c2", "c3"], states).map { PeerStatus(name: $0, addr: "", state: $1) }
            let facts = server { ($0.role, $0.leader, $0.voters, $0.peers) = (.follower, leader, voters, peers) }
            return QuorumDiagnosis.findings(facts, configuredEngine: .embedded)
        }
        #expect(findings(.alive, .restarting).map(\.status) == [.ok])
        #expect(findings(.alive, .dead).blames(.quorum, .warning, "2 of 3", "bring back c3"))
        #expect(findings(.suspect, .dead).blames(.quorum, .fault, "lost", "c2, c3"))
        #expect(findings(.alive, .alive, leader: nil).blames(.quorum, .fault, "no leader"))
        #expect(findings(.alive, .unlinked, leader: nil, voters: []).blames(.quorum, .fault, "waits for c3"))
        #expect(findings(.alive, leader: "c2", voters: ["c2"]).blames(.quorum, .warning, "cluster add c1"))
        #expect(findings(.alive, voters: ["c1", "c2"]).blames(.quorum, .warning, "third"))
    }

    @Test func theRunningEngineCountsAndNotTheConfiguredOne() {
        func findings(waiting: String?) -> [Finding] {
            let facts = server { ($0.role, $0.leader, $0.engine, $0.waiting) = (.follower, "c2", "etcd", waiting) }
            return QuorumDiagnosis.findings(facts, configuredEngine: .embedded)
        }
        #expect(findings(waiting: nil).map(\.status) == [.ok])
        #expect(findings(waiting: "etcd is unreachable").blames(.quorum, .fault, "etcd is unreachable"))
    }
}
