import Foundation
import TestKit

/// What many registrations cost a cluster of five: to publish, to send to a server that joins, to change, and while idle.
struct RegistryExperiment {
    let registrations: Int
    /// The length of the phase with changes, and of each idle phase.
    let seconds: Int

    private static let changesPerSecond = 200
    private static let timeout = Duration.seconds(90)
    private static let (inProcess, observers, joiner) = (
        ["controller-1", "controller-2"], ["controller-3", "controller-4"], "controller-5"
    )

    @Sendable func run(_ context: ExperimentContext, _ outcome: inout ClusterOutcome) async throws {
        let topology = Topology(servers: 5, clients: 0, network: .loopback, directory: context.directory)
        let files = Self.inProcess.map(topology.configurationFile)
        try await context.deploy(topology) { deployment, _ in
            for server in Self.observers + [Self.joiner] { try deployment.start(server) }
            try await SyntheticRegistrations.with(count: self.registrations, configurations: files) { registry in
                // Bootstrapping needs all five. Then the fifth leaves, so that it has everything to learn when it returns.
                try await eventually("the cluster to bootstrap", within: Self.timeout) {
                    for server in Self.observers + [Self.joiner] where await deployment.serverStatus(server)?.leader == nil {
                        return false
                    }
                    return true
                }
                try await deployment.stop(Self.joiner)
                try await self.measureIdle("without registrations", deployment, &outcome)
                context.log("publishing \(self.registrations) registrations")
                try await self.publish(registry, deployment, &outcome)
                context.log("a fifth server joins")
                try await self.join(deployment, &outcome)
                context.log("\(Self.changesPerSecond) changes a second for \(self.seconds) s")
                try await self.change(registry, deployment, &outcome)
                try await self.measureIdle("with \(self.registrations)", deployment, &outcome)
            }
        }
    }

    private func publish(
        _ registry: SyntheticRegistrations, _ deployment: Deployment, _ outcome: inout ClusterOutcome
    ) async throws {
        let start = monotonicSeconds()
        for number in 0..<self.registrations {
            registry.publish(number, isChanged: false)
            // 20 000 a second.
            if number % 500 == 499 { try await Task.sleep(for: .milliseconds(25)) }
        }
        for server in Self.observers { try await self.waitForEntries(at: server, deployment) }
        try await eventually("the two publishers to know each other's registrations", within: Self.timeout) {
            registry.areExchanged
        }
        outcome.record("\(self.registrations) published, known to all four after", monotonicSeconds() - start, "s")
    }

    private func waitForEntries(at server: String, _ deployment: Deployment) async throws {
        // The registry also has an entry for each server.
        try await eventually("\(server) to know all registrations", within: Self.timeout) {
            try await deployment.metric("gotunnel_registry_entries", of: server) >= self.registrations + 4
        }
    }

    private func join(_ deployment: Deployment, _ outcome: inout ClusterOutcome) async throws {
        let start = monotonicSeconds()
        try deployment.start(Self.joiner)
        try await self.waitForEntries(at: Self.joiner, deployment)
        outcome.record("cold join, all known after", monotonicSeconds() - start, "s")
        let bytes = try self.socketBytes(of: Self.joiner, deployment)
        outcome.record("cold join, received on all its links", Double(bytes.received) / 1e6, "MB")
        outcome.record("cold join, sent on all its links", Double(bytes.sent) / 1e6, "MB")
        outcome.record("cold join, CPU time of the joining server", try self.cpuSeconds(of: Self.joiner, deployment), "s")
    }

    private func change(
        _ registry: SyntheticRegistrations, _ deployment: Deployment, _ outcome: inout ClusterOutcome
    ) async throws {
        let servers = Self.observers + [Self.joiner]
        let changes = min(Self.changesPerSecond * self.seconds, self.registrations)
        let (start, cpuBefore) = (monotonicSeconds(), try servers.map { try self.cpuSeconds(of: $0, deployment) })
        let timings = try await self.propagate(changes, registry)
        let elapsed = monotonicSeconds() - start
        outcome.check(timings)
        if timings.never > 0 { outcome.failures.append("\(timings.never) changes never reached the other server") }
        outcome.record("changes", Double(changes) / elapsed, "a second")
        outcome.record("changes, p99 of their propagation", timings.p99, "ms")
        for (server, before) in zip(servers, cpuBefore) {
            let share = (try self.cpuSeconds(of: server, deployment) - before) / elapsed
            outcome.record("changes, CPU time of \(server)", share * 100, "% of a core")
        }
        // Anti-entropy repairs lost pushes once a second.
        try await Task.sleep(for: .seconds(3))
        for server in servers {
            let rows = try await deployment.admin(server, timeout: Self.timeout).clients()
            let known = Dictionary(rows.map { ($0.name, UInt64($0.since.milliseconds)) }) { first, _ in first }
            let stale = (0..<self.registrations).count {
                known[SyntheticRegistrations.name($0)] != registry.since(isChanged: $0 < changes)
            }
            if stale > 0 { outcome.failures.append("\(server) has \(stale) missing or stale registrations") }
        }
    }

    /// Changes registrations at a fixed rate, and polls the other publisher every millisecond until it knows them. The control is
    /// the longest time between two polls.
    private func propagate(_ changes: Int, _ registry: SyntheticRegistrations) async throws -> Timings {
        var (pending, times) = ([Int: Double](), [Double?](repeating: nil, count: changes))
        let start = monotonicSeconds()
        var (next, now, control) = (0, start, 0.0)
        while next < changes || !pending.isEmpty, now < start + Double(self.seconds) + 10 {
            while next < changes, Double(next) <= (now - start) * Double(Self.changesPerSecond) {
                pending[next] = monotonicSeconds()
                registry.publish(next, isChanged: true)
                next += 1
            }
            for (number, published) in pending where registry.hasPropagated(number) {
                (times[number], pending[number]) = ((monotonicSeconds() - published) * 1_000, nil)
            }
            try await Task.sleep(for: .milliseconds(1))
            (now, control) = (monotonicSeconds(), max(control, (monotonicSeconds() - now) * 1_000))
        }
        return Timings("a change reaches another server", times.map { .init(took: $0, control: control) })
    }

    private func measureIdle(_ label: String, _ deployment: Deployment, _ outcome: inout ClusterOutcome) async throws {
        let server = Self.observers[0]
        // Let the traffic of the previous phase die down.
        try await Task.sleep(for: .seconds(3))
        let (start, before) = (monotonicSeconds(), try self.socketBytes(of: server, deployment))
        try await Task.sleep(for: .seconds(self.seconds))
        let (after, elapsed) = (try self.socketBytes(of: server, deployment), monotonicSeconds() - start)
        let peers = await deployment.serverStatus(server)?.peers.count { $0.state == .alive } ?? 0
        guard peers > 0, after.connections == before.connections else {
            throw TestError("the links of an idle server changed from \(before.connections) to \(after.connections)")
        }
        let bytes = Double(after.received - before.received + after.sent - before.sent)
        outcome.record(
            "idle \(label), both ways with each of \(peers) peers (\(after.connections / peers) links)",
            (bytes / elapsed / Double(peers)).rounded(), "bytes a second")
    }

    private func pid(of server: String, _ deployment: Deployment) throws -> pid_t {
        guard let pid = deployment.pid(server) else { throw TestError("\(server) is not running") }
        return pid
    }

    private func socketBytes(of server: String, _ deployment: Deployment) throws -> SocketBytes {
        SocketBytes(ss: try Command.run(["ss", "-tnipH"]), pid: try self.pid(of: server, deployment))
    }

    private func cpuSeconds(of server: String, _ deployment: Deployment) throws -> Double {
        ProcessTable.cpuSeconds(of: try self.pid(of: server, deployment)) ?? 0
    }
}
