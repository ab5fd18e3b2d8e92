import Addresses
import Foundation
import Settings
import TestKit
import Testing
import Workloads

@testable import Scenarios

/// Three servers and a client as services of the sandboxed systemd (`scripts/in-systemd`), treated as an operator's running
/// cluster.
@Suite(
    "Chaos runs on real systemd services", .serialized,
    .enabled(if: ProcessInfo.processInfo.environment["GOTUNNEL_SYSTEMD"] == "1", "needs a systemd; see scripts/in-systemd"))
struct SystemdClusterTests {
    @Test(
        "kills, stops, cuts, drains, moves, restarts and upgrades, and leaves nothing behind", .timeLimit(.minutes(5)))
    func everything() async throws {
        let services = try await ClusterServices.start()
        do { try await self.runEveryFault(services) } catch {
            await services.stop()
            throw error
        }
        await services.stop()
    }

    private func runEveryFault(_ services: ClusterServices) async throws {
        var scenario = Scenario(name: "s", title: "Everything that can be done to a running cluster")
        (scenario.duration, scenario.warmup, scenario.settle) = (.seconds(75), .seconds(1), .seconds(10))
        let second = Duration.seconds(1) ... .seconds(1)
        let plans: [(FaultAction, Target, Target?, ClosedRange<Duration>?)] = [
            (.stop, .follower, nil, second), (.kill, .leader, nil, second),
            (.cut, .named("three"), .everyone, .seconds(2) ... .seconds(2)),
            (.cutOneWay, .named("worker"), .active, second), (.drain, .named("one"), nil, second),
            (.move, .named("worker"), nil, nil),
            (.restart, .named("two"), nil, nil), (.upgrade, .named("three"), nil, nil), (.kill, .named("worker"), nil, second),
        ]
        scenario.faults = plans.enumerated().map { index, plan in
            FaultPlan(plan.0, plan.1, other: plan.2, .at(.seconds(index)), lasts: plan.3, line: index + 1)
        }
        let history = try await RunningClusterRun(ChaosRun(scenario, seed: 7), on: services.cluster).run().history
        #expect(history.faults.map(\.action) == plans.map(\.0.name), "\(history.skipped)")
        #expect(history.faults.allSatisfy { $0.problem == nil && $0.ended != nil })
        #expect(history.agreement.differences == [])
        #expect(history.observations.contains { $0.what == .done })
        #expect(history.views.contains { $0.servers.count == 3 && $0.clients.count == 1 })
        // Two were killed. A restart or an upgrade may keep its pid.
        let ended = history.lives.filter { $0.ended != nil }
        #expect(ended.count >= 2)
        #expect(ended.allSatisfy { $0.wasExpected }, "\(ended)")
        try await self.expectNothingLeft()
    }

    @Test("the host undoes the faults of a harness that died", .timeLimit(.minutes(3)))
    func safeguard() async throws {
        let services = try await ClusterServices.start()
        do {
            let hosts = RunningHosts(cluster: services.cluster, caller: ProgramCaller())
            let executor = RunningClusterExecutor(hosts: hosts, monitor: RunningClusterSystem(hosts).monitor, runID: "t")
            _ = try await executor.inject(ResolvedFault(number: 0, action: .stop, victims: ["two"], lasts: .zero))
            _ = try await executor.inject(
                ResolvedFault(number: 1, action: .cut, victims: ["three"], others: ["one"], lasts: .zero))
            #expect(try Command.run(["nft", "list", "tables"]).contains("gotunnel_chaos_t_1_0"))
            await #expect(throws: TestError.self, "it is stopped") { try await hosts.status(of: "two") }
            // The undo closures are never called.
            try await hosts.waitUntilReady("two", within: .seconds(60))
            try await eventually("the cut to be undone", within: .seconds(60)) {
                try !Command.run(["nft", "list", "tables"]).contains("gotunnel_chaos")
            }
            try await self.expectNothingLeft()
        } catch {
            await services.stop()
            throw error
        }
        await services.stop()
    }

    private func expectNothingLeft() async throws {
        #expect(try !Command.run(["nft", "list", "tables"]).contains("gotunnel_chaos"))
        let timers = [
            "systemctl", "list-units", "--all", "--no-legend", "--plain", "gotunnel-chaos-*.timer", "gotunnel-chaos-*.service",
        ]
        try await eventually("the timers to be gone", within: .seconds(60)) { try Command.run(timers).isEmpty }
    }
}

/// Three servers and a client, from the project's own units.
private struct ClusterServices {
    let cluster: RunningCluster
    private let backend: TinyServer

    private static let names = ["one", "two", "three"]
    private static let folder = "/etc/gotunnel"

    static func start() async throws -> ClusterServices {
        let programs = try #require(ProcessInfo.processInfo.environment["GOTUNNEL_PROGRAMS"])
        let backend = try await TinyServer.start()
        try FileManager.default.createDirectory(
            atPath: "\(self.folder)/secrets", withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        for secret in ["token", "secret"] {
            try? FileManager.default.removeItem(atPath: "\(self.folder)/secrets/\(secret)")
            try Command.run(["\(programs)/gotunnelctl", "token", "new", "--output", "\(self.folder)/secrets/\(secret)"])
        }
        var members: [RunningMember] = []
        for (index, name) in self.names.enumerated() {
            let address = "127.0.0.\(index + 1)"
            try self.write(name, self.server(name, address, backend.port))
            members.append(try self.define(.server, name, address: address))
        }
        try self.write("worker", self.client)
        let worker = try self.define(.client, "worker", address: nil)
        try Command.run(["systemctl", "daemon-reload"])
        for member in members + [worker] { try Command.run(["systemctl", "start", member.unit]) }
        let url = try #require(ProbeAddress("http://127.0.0.1:6443/good"))
        let services = ClusterServices(
            cluster: RunningCluster(
                name: "sandbox", servers: members, clients: [worker], probe: ProbePlan(url: url),
                control: "\(programs)/gotunnelctl"),
            backend: backend)
        let monitor = RunningClusterSystem(RunningHosts(cluster: services.cluster, caller: ProgramCaller())).monitor
        try await eventually("a healthy cluster", within: .seconds(60)) { await monitor.snapshot().healthProblems.isEmpty }
        return services
    }

    func stop() async {
        for member in self.cluster.members {
            _ = try? Command.run(["systemctl", "kill", "-s", "KILL", member.unit])
            _ = try? Command.run(["systemctl", "stop", member.unit])
            // Each test bootstraps its own cluster.
            _ = try? Command.run(["rm", "-rf", "/var/lib/gotunnel/\(member.name)"])
        }
        try? await self.backend.stop()
    }

    private static func define(_ role: RunningMember.Role, _ name: String, address: String?) throws -> RunningMember {
        let text = try String(contentsOfFile: "/etc/systemd/system/gotunnel-\(role.rawValue).service", encoding: .utf8)
        let socket = "/run/gotunnel-\(name)/\(role.rawValue).sock"
        let own =
            text.replacing("/etc/gotunnel/\(role.rawValue).yaml", with: "\(self.folder)/\(name).yaml")
            .replacing("/run/gotunnel/\(role.rawValue).sock", with: socket)
            .replacing("StateDirectory=gotunnel/\(role.rawValue)\n", with: "StateDirectory=gotunnel/\(name)\n")
            .replacing("RuntimeDirectory=gotunnel\n", with: "RuntimeDirectory=gotunnel-\(name)\n")
        try own.write(toFile: "/run/systemd/system/tested-\(name).service", atomically: true, encoding: .utf8)
        // Over ssh, if the machine is set up for it.
        let ssh = ProcessInfo.processInfo.environment["GOTUNNEL_REHEARSAL_SSH"]
        return RunningMember(
            role, name, ssh: ssh, unit: "tested-\(name).service", socket: socket, address: address.flatMap { IPAddress($0) })
    }

    private static func write(_ name: String, _ lines: String) throws {
        try lines.write(toFile: "\(self.folder)/\(name).yaml", atomically: true, encoding: .utf8)
    }

    private static func server(_ name: String, _ address: String, _ backend: Int) -> String {
        """
        server:
          name: \(name)
          addr: "\(address):17000"
          tokens: [{id: token, token_file: $CREDENTIALS_DIRECTORY/secret_token}]
          state_dir: /var/lib/gotunnel/\(name)
          cluster: {peers: ["127.0.0.1:17000", "127.0.0.2:17000", "127.0.0.3:17000"], secret_file: $CREDENTIALS_DIRECTORY/secret_secret}
          exposures: {bind: "\(address)", ports: ["20000-20999"]}
          admin: {socket: /run/gotunnel-\(name)/server.sock}
          services: {apiserver: {targets: ["127.0.0.1:\(backend)"], health: {type: tcp}}}

        """
    }

    private static let client = """
        client:
          name: worker
          token_file: $CREDENTIALS_DIRECTORY/secret_token
          server_addrs: ["127.0.0.1:17000", "127.0.0.2:17000", "127.0.0.3:17000"]
          state_dir: /var/lib/gotunnel/worker
          admin: {socket: /run/gotunnel-worker/client.sock}
          forwards: [{listen: "127.0.0.1:6443", service: apiserver}]

        """
}
