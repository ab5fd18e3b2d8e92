import Addresses
import Settings
import TestKit
import Testing
import Workloads

@testable import Scenarios

@Suite("Chaos runs on a running cluster")
struct RunningClusterRunTests {
    private static func scenario(_ plans: FaultPlan...) -> Scenario {
        var scenario = Scenario(name: "s", title: "t")
        (scenario.duration, scenario.warmup, scenario.settle) = (.milliseconds(400), .zero, .milliseconds(500))
        scenario.faults = plans
        return scenario
    }

    private static func stop(_ who: Target, lasts: Duration = .milliseconds(50)) -> FaultPlan {
        FaultPlan(.stop, who, .at(.milliseconds(100)), lasts: lasts...lasts, line: 1)
    }

    private func run(_ fake: FakeCluster, _ scenario: Scenario) async throws -> (history: History, log: [String]) {
        let log = MutexBox<[String]>([])
        var chaos = ChaosRun(scenario, seed: 1)
        chaos.log = { line in log.with { $0.append(line) } }
        let history = try await RunningClusterRun(chaos, on: fake.cluster, caller: fake).run().history
        return (history, log.with { $0 })
    }

    @Test("injects, undoes, cancels the safeguard, and records the history")
    func stops() async throws {
        let fake = FakeCluster()
        let (history, log) = try await self.run(fake, Self.scenario(Self.stop(.leader)))
        #expect(log == ["stop one for 50ms"])
        #expect(fake.calls.count == 4)
        #expect(fake.calls[0].hasPrefix("systemd-run "))
        #expect(fake.calls[0].hasSuffix("-- systemctl kill -s SIGCONT one.service"))
        #expect(fake.calls[1] == "systemctl kill -s SIGSTOP one.service")
        #expect(fake.calls[2] == "systemctl kill -s SIGCONT one.service")
        #expect(fake.calls[3].hasPrefix("systemctl stop gotunnel-chaos-"))
        let record = try #require(history.faults.first)
        #expect(history.faults.count == 1)
        #expect(record.action == "stop")
        #expect(record.victims == ["one"])
        #expect(record.there >= record.began && record.ended ?? 0 > record.there)
        #expect(history.agreement.after != nil)
        #expect(history.views.contains { $0.leader == "one" && $0.servers.count == 3 && $0.clients.first?.active == "one" })
        #expect(history.usage.contains { $0.name == "two" && $0.memory == 5_000 && $0.openFiles == 9 })
        #expect(history.lives.map(\.name).sorted() == ["one", "three", "two", "worker"])
    }

    @Test("the history is checked: a port that changes breaks its expectation")
    func checked() async throws {
        for isMoved in [false, true] {
            let fake = FakeCluster()
            fake.state.with {
                $0.ports = ["worker/kubelet": 20_001]
                $0.onCall = { text, state in
                    if isMoved, text.contains("-s SIGSTOP") { state.ports = ["worker/kubelet": 20_002] }
                }
            }
            var scenario = Self.scenario(Self.stop(.follower))
            scenario.duration = .seconds(2)
            scenario.expectations = [
                .portsKept, .agreement(.seconds(5)), .leaderless(.seconds(5)), .noHarm, .oneLeaderPerTerm, .allAlive,
            ]
            let run = RunningClusterRun(ChaosRun(scenario, seed: 1), on: fake.cluster, caller: fake)
            let verdicts = try await run.run().verdicts
            #expect(verdicts.count == 5, "noHarm needs verified traffic")
            #expect(verdicts.map(\.outcome) == [isMoved ? .broken : .held] + Array(repeating: .held, count: 4), "\(verdicts)")
        }
    }

    @Test("an exit is expected only if a fault caused it")
    func lives() async throws {
        let fake = FakeCluster()
        fake.state.with {
            $0.onCall = { text, state in
                if text.contains("SIGKILL") { state.servers[1].process.pid += 1_000 }
            }
        }
        let kill = FaultPlan(
            .kill, .named("one"), .at(.milliseconds(50)), lasts: .milliseconds(50) ... .milliseconds(50), line: 1)
        let (history, _) = try await self.run(fake, Self.scenario(kill))
        let ended = history.lives.filter { $0.ended != nil }
        #expect(ended.first { $0.name == "one" }?.wasExpected == true)
        #expect(ended.first { $0.name == "two" }?.wasExpected == false)
        #expect(ended.count == 2)
    }

    @Test("an unhealthy cluster is not touched")
    func unhealthy() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.servers[2].ready = false }
        let error = await #expect(throws: TestError.self) { try await self.run(fake, Self.scenario(Self.stop(.leader))) }
        #expect(error?.description == "fake is not healthy: three is not ready: no reason given")
        #expect(fake.calls == [])
    }

    @Test("a unit that runs another process than the socket's is not touched")
    func otherUnit() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.servers[1].process.pid = 1 }
        var cluster = fake.cluster
        cluster.servers[1].unit = "one.service"
        let run = RunningClusterRun(ChaosRun(Self.scenario(Self.stop(.leader)), seed: 1), on: cluster, caller: fake)
        let error = await #expect(throws: TestError.self) { try await run.run() }
        #expect(
            error?.description
                == "one.service on this machine runs pid 100, but /two belongs to pid 1; correct unit: in the cluster file")
        #expect(fake.calls == [])
    }

    @Test("another member's socket is refused")
    func otherSocket() async throws {
        let fake = FakeCluster()
        var cluster = fake.cluster
        cluster.servers[1].socket = "/three"
        let run = RunningClusterRun(ChaosRun(Self.scenario(Self.stop(.leader)), seed: 1), on: cluster, caller: fake)
        let error = await #expect(throws: TestError.self) { try await run.run() }
        #expect(error?.description.contains("/three on this machine belongs to server three, not to server two") == true)
    }

    @Test("the next fault waits until the cluster is healthy again")
    func waits() async throws {
        let fake = FakeCluster()
        // Unhealthy from the first fault on, for a few polls.
        let asked = MutexBox(0)
        fake.state.with {
            $0.onCall = { text, state in
                if text.contains("SIGCONT one") || text.contains("SIGCONT two") { state.servers[2].peers[0].state = .suspect }
            }
        }
        let healing = Task {
            while !Task.isCancelled {
                try? await Task.sleep(for: .milliseconds(20))
                let isSuspect = fake.state.with { $0.servers[2].peers[0].state == .suspect }
                let count = asked.with { count in
                    if isSuspect { count += 1 }
                    return count
                }
                if count > 5 { fake.state.with { $0.servers[2].peers[0].state = .alive } }
            }
        }
        defer { healing.cancel() }
        var scenario = Self.scenario(
            FaultPlan(
                .stop, .eachServer, .every(.milliseconds(60), first: .milliseconds(10)),
                lasts: .milliseconds(5) ... .milliseconds(5), line: 1))
        scenario.duration = .seconds(3)
        let (history, _) = try await self.run(fake, scenario)
        #expect(history.faults.count > 1)
        for (one, next) in zip(history.faults, history.faults.dropFirst()) {
            #expect(next.began >= one.ended ?? .infinity, "one at a time")
        }
        #expect(asked.with { $0 } > 5)
    }

    @Test("victims are chosen from the current state")
    func changedLeader() async throws {
        let fake = FakeCluster()
        fake.state.with {
            $0.onCall = { text, state in
                if text.contains("-s SIGCONT one"), !text.contains("systemd-run") {
                    state.servers = FakeCluster.statuses(["one", "two", "three"], leader: "three")
                }
            }
        }
        var scenario = Self.scenario(
            Self.stop(.leader),
            FaultPlan(.stop, .leader, .at(.milliseconds(101)), lasts: .milliseconds(5) ... .milliseconds(5), line: 2))
        scenario.duration = .seconds(2)
        let (history, _) = try await self.run(fake, scenario)
        #expect(history.faults.map(\.victims) == [["one"], ["three"]])
    }

    @Test("victims are found on hosts that respond slowly")
    func slowHosts() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.statusDelay = .seconds(2) }
        let (history, _) = try await self.run(fake, Self.scenario(Self.stop(.leader)))
        #expect(history.views.allSatisfy { $0.leader == nil }, "the hosts are not slow enough")
        #expect(history.faults.map(\.victims) == [["one"]], "\(history.skipped)")
    }

    @Test("cancellation undoes the active fault at once")
    func cancelled() async throws {
        let fake = FakeCluster()
        var scenario = Self.scenario(Self.stop(.leader, lasts: .seconds(900)))
        scenario.duration = .seconds(1_000)
        let run = RunningClusterRun(ChaosRun(scenario, seed: 1), on: fake.cluster, caller: fake)
        let task = Task { try await run.run() }
        while !fake.calls.contains(where: { $0.contains("SIGSTOP") }) { try await Task.sleep(for: .milliseconds(5)) }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
        #expect(fake.state.with { $0.stopped } == [])
        #expect(fake.calls.last?.hasPrefix("systemctl stop gotunnel-chaos-") == true)
    }

    @Test("a failed injection is undone and recorded, and the next fault follows")
    func failing() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.failing = "-s SIGSTOP" }
        let restart = FaultPlan(.restart, .named("two"), .at(.milliseconds(110)), line: 2)
        let (history, log) = try await self.run(fake, Self.scenario(Self.stop(.leader), restart))
        let problem = "this machine: systemctl kill -s SIGSTOP one.service: it failed"
        #expect(history.faults.map(\.problem) == [problem, nil])
        #expect(history.faults[0].ended == nil)
        #expect(log.contains("stop: \(problem)"))
        #expect(fake.calls.contains("systemctl kill -s SIGCONT one.service"))
    }

    @Test("nothing is injected without its safeguard")
    func noSafeguard() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.failing = "systemd-run" }
        let (history, _) = try await self.run(fake, Self.scenario(Self.stop(.leader)))
        #expect(history.faults.first?.problem?.hasSuffix(": it failed") == true)
        #expect(!fake.calls.contains { $0.contains("SIGSTOP") })
    }

    @Test("a failed undo ends the run and leaves the safeguard armed")
    func notUndone() async throws {
        let fake = FakeCluster()
        fake.state.with {
            $0.onCall = { text, state in if text.contains("SIGSTOP") { state.failing = "SIGCONT" } }
        }
        let restart = FaultPlan(.restart, .named("two"), .at(.milliseconds(110)), line: 2)
        let (history, _) = try await self.run(fake, Self.scenario(Self.stop(.leader), restart))
        #expect(
            history.faults.map(\.problem) == [
                "not undone: this machine: systemctl kill -s SIGCONT one.service: it failed; "
                    + "the host retries 20s after the fault's scheduled end"
            ])
        #expect(!fake.calls.contains { $0.hasPrefix("systemctl stop gotunnel-chaos-") })
        #expect(!fake.calls.contains { $0.contains("restart") })
    }

    @Test("each host gets its safeguard before its part of a fault, and all parts are undone")
    func severalHosts() async throws {
        let fake = FakeCluster()
        var cluster = fake.cluster
        for index in cluster.servers.indices { cluster.servers[index].address = IPAddress("10.0.0.\(index + 1)") }
        let cut = FaultPlan(
            .cut, .named("two"), other: .everyone, .at(.milliseconds(20)), lasts: .milliseconds(20) ... .milliseconds(20), line: 1
        )
        let run = RunningClusterRun(ChaosRun(Self.scenario(cut), seed: 1), on: cluster, caller: fake)
        let history = try await run.run().history
        #expect(history.faults.map(\.problem) == [nil])
        let kinds = fake.calls.map { call in
            call.hasPrefix("nft")
                ? call.split(separator: " ").prefix(2).joined(separator: " ") : String(call.prefix(14).prefix { $0 != " " })
        }
        #expect(
            kinds == [
                "systemd-run", "nft table", "systemd-run", "nft table", "nft delete", "nft delete", "systemctl", "systemctl",
            ])
        let made = Set(fake.calls.filter { $0.hasPrefix("nft table") }.map { $0.split(separator: " ")[3] })
        let deleted = Set(fake.calls.filter { $0.hasPrefix("nft delete") }.map { $0.split(separator: " ")[4] })
        #expect(made.count == 2)
        #expect(made == deleted)
    }

    @Test("a client is moved away from the server that it uses")
    func moves() async throws {
        let fake = FakeCluster()
        _ = try await self.run(fake, Self.scenario(FaultPlan(.move, .anyClient, .at(.milliseconds(100)), line: 1)))
        #expect(fake.calls == ["ctl move --socket /one -- worker two"])
    }

    @Test("a scenario with one unsafe fault is refused as a whole")
    func objections() async throws {
        let fake = FakeCluster()
        let scenario = Self.scenario(Self.stop(.leader), FaultPlan(.rotateToken, .leader, .at(.zero), line: 2))
        let error = await #expect(throws: TestError.self) { try await self.run(fake, scenario) }
        #expect(
            error?.description
                == "line 2: rotate_token is not allowed on a running cluster: it would change secrets; rotate tokens as the operations guide describes"
        )
        #expect(fake.calls == [])
    }

    @Test("a fault that the announcement cannot list is refused")
    func sequence() async throws {
        let fake = FakeCluster()
        let unlisted = FaultPlan(.restart, .leader, .sequence(times: 1, pause: Duration.zero...Duration.zero))
        let scenario = Self.scenario(Self.stop(.leader), unlisted)
        let error = await #expect(throws: TestError.self) { try await self.run(fake, scenario) }
        #expect(error?.description.contains("cannot run on a running cluster") == true && fake.calls == [])
    }

    @Test("expectations that need verified traffic or logs are left out")
    func expectations() throws {
        var cluster = FakeCluster().cluster
        let all: [Expectation] = [
            .failed(.new, .atMost(0)), .failed(.get, .atMost(0)), .longestSilence(.seconds(1)), .latestEvent(.seconds(1)),
            .slowest(.new, .milliseconds(300)),
            .leaderless(.seconds(2)), .portsKept, .noHarm, .cleanLogs, .oneLeaderPerTerm, .allAlive,
        ]
        #expect(
            all.filter(cluster.canCheck) == [.leaderless(.seconds(2)), .portsKept, .oneLeaderPerTerm, .allAlive])
        cluster.probe = ProbePlan(url: try #require(ProbeAddress("https://127.0.0.1:6443/readyz")))
        #expect(all.filter(cluster.canCheck).prefix(2) == [.failed(.new, .atMost(0)), .longestSilence(.seconds(1))])
        #expect(
            all.filter { !cluster.canCheck($0) }
                == [
                    .failed(.get, .atMost(0)), .latestEvent(.seconds(1)), .slowest(.new, .milliseconds(300)), .noHarm, .cleanLogs,
                ])
        cluster.probe?.direct = ProbeAddress("https://10.0.0.11:6443/readyz")
        #expect(all.filter(cluster.canCheck).contains(.slowest(.new, .milliseconds(300))))
    }

    @Test("a fault that would cost the quorum is skipped, and nothing is run")
    func quorum() async throws {
        let fake = FakeCluster(["one", "two"])
        let (history, _) = try await self.run(fake, Self.scenario(Self.stop(.leader)))
        #expect(history.skipped == ["stop: without one there would be no majority of 2 servers"])
        #expect(history.faults.isEmpty && fake.calls.isEmpty)
    }

    @Test("a cluster that does not recover gets no further fault")
    func staysUnhealthy() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.onCall = { _, state in state.servers[2].draining = true } }
        let hosts = RunningHosts(cluster: fake.cluster, caller: fake)
        let monitor = RunningClusterSystem(hosts).monitor
        let executor = RunningClusterExecutor(hosts: hosts, monitor: monitor, runID: "t", recoveryTimeout: .milliseconds(100))
        let runner = FaultRunner(executor, monitor) { _ in }
        let scenario = Self.scenario(FaultPlan(.restart, .eachServer, .every(.milliseconds(100), first: .zero)))
        try await runner.run(ChaosRun(scenario, seed: 1).schedule, for: scenario.duration)
        #expect(fake.calls == ["systemctl restart one.service"])
        #expect(
            runner.records.map(\.problem) == [
                nil, "no further faults, because fake is still unhealthy after 100ms: three is draining",
            ])
    }

    @Test("a failed undo is reported even when the run was cancelled")
    func cancelledAndNotUndone() async throws {
        let fake = FakeCluster()
        fake.state.with { $0.onCall = { text, state in if text.contains("SIGSTOP") { state.failing = "SIGCONT" } } }
        let log = MutexBox<[String]>([])
        var chaos = ChaosRun(Self.scenario(Self.stop(.leader, lasts: .seconds(900))), duration: .seconds(1_000), seed: 1)
        chaos.log = { line in log.with { $0.append(line) } }
        let task = Task { [chaos] in try await RunningClusterRun(chaos, on: fake.cluster, caller: fake).run() }
        try await eventually("the fault") { fake.calls.contains { $0.contains("SIGSTOP") } }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
        #expect(log.with { $0.last }?.hasPrefix("stop: not undone: ") == true)
    }
}
