import AdminModel
import TestKit
import Workloads

/// Five servers are partitioned into three and two, with the leader among the two. Streams through the minority must go on, only
/// the majority may assign a mapped port, and afterwards all must agree again.
struct PartitionExperiment {
    /// How long the minority is watched for a port assignment.
    let seconds: Int

    private static let streamsEach = 10
    private static let timeout = Duration.seconds(30)
    private static let majority = ["controller-1", "controller-2", "controller-3"]
    private static let minority = ["controller-4", "controller-5"]
    /// The client that reaches every server, and two that start during the partition, one on each side.
    private static let (shared, minorityClient, majorityClient) = ("worker-1", "worker-2", "worker-3")

    @Sendable func run(_ context: ExperimentContext, _ outcome: inout ClusterOutcome) async throws {
        let topology = Self.topology(in: context.directory)
        try await context.deploy(topology) { deployment, traffic in
            try await traffic.startBackend(for: Self.shared, on: topology.clients[0].host)
            try await deployment.startServers()
            try deployment.start(Self.shared)
            try await deployment.waitForLinks(of: Self.shared, count: topology.servers.count, within: Self.timeout)
            let port = try await deployment.waitForPort(of: "app", client: Self.shared, on: Self.majority + Self.minority)
            try await self.transferLeadership(to: Self.minority[0], deployment)
            var generators = try await self.openStreams("before", port, traffic)

            context.log("cutting off \(Self.minority.joined(separator: " and "))")
            let began = monotonicSeconds()
            try self.partition(deployment)
            // At once, while the old leader still believes that it leads.
            try deployment.start(Self.minorityClient)
            try await eventually("the minority to have no leader", within: Self.timeout) {
                for server in Self.minority where await deployment.serverStatus(server)?.leader != nil { return false }
                return true
            }
            try await deployment.waitForLeader(among: Self.majority, within: Self.timeout)
            self.recordLeadership(deployment, since: began, &outcome)
            generators += try await self.openStreams("during", port, traffic)
            try deployment.start(Self.majorityClient)
            _ = try await deployment.waitForPort(of: "app", client: Self.majorityClient, on: Self.majority)
            try await self.expectNoPortInMinority(deployment, &outcome)

            context.log("healing")
            try deployment.network?.heal()
            try await self.expectAgreement(deployment, &outcome)
            try await self.expectStreamsOpen(generators, traffic, &outcome)
        }
    }

    private static func topology(in directory: String) -> Topology {
        var topology = Topology(servers: 5, clients: 3, network: .namespaces, directory: directory)
        for (index, servers) in [self.majority + self.minority, self.minority, self.majority].enumerated() {
            let target = TrafficProcesses.patternAddress(on: topology.clients[index].host)
            topology.clients[index].servers = servers.compactMap { topology.server($0)?.address }
            topology.clients[index].links = index == 0 ? servers.count : 1
            topology.clients[index].exposures = [.init(name: "app", target: target)]
        }
        return topology
    }

    private func transferLeadership(to server: String, _ deployment: Deployment) async throws {
        let all = Self.majority + Self.minority
        let leader = try await deployment.waitForLeader(among: all, within: Self.timeout)
        if leader != server { _ = try await deployment.admin(leader, timeout: Self.timeout).administer(.transfer(to: server)) }
        try await eventually("\(server) to lead", within: Self.timeout) {
            try await deployment.waitForLeader(among: all, within: Self.timeout) == server
        }
    }

    private func partition(_ deployment: Deployment) throws {
        for one in (Self.majority + [Self.majorityClient]).compactMap(deployment.topology.hostIndex) {
            for other in (Self.minority + [Self.minorityClient]).compactMap(deployment.topology.hostIndex) {
                _ = try deployment.network?.begin(.cut(one, other))
            }
        }
    }

    private func openStreams(_ phase: String, _ port: Int, _ traffic: TrafficProcesses) async throws -> [String] {
        var ids: [String] = []
        for server in Self.minority.compactMap(traffic.deployment.topology.server) {
            let id = "streams-\(phase)-\(server.id)"
            try await traffic.startStreams(id, count: Self.streamsEach, to: "\(server.host.address):\(port)", on: server.host)
            ids.append(id)
        }
        return ids
    }

    private func recordLeadership(_ deployment: Deployment, since began: Double, _ outcome: inout ClusterOutcome) {
        var events = History(began: began, healed: began, ended: began)
        events.addLogs(of: deployment)
        let steppedDown = events.leaderChanges.first { $0.t > began && $0.server == Self.minority[0] && $0.leader != $0.server }?
            .t
        let elected = events.claims.first { $0.t > began }?.t
        if let steppedDown { outcome.record("the minority's leader steps down after", (steppedDown - began) * 1_000, "ms") }
        if let elected { outcome.record("the majority has a leader after", (elected - began) * 1_000, "ms") }
        // Harmless, as the old leader cannot commit anything, but worth knowing.
        if let steppedDown, let elected, elected < steppedDown {
            outcome.record("two servers consider themselves leader for", (steppedDown - elected) * 1_000, "ms")
        }
    }

    private func expectNoPortInMinority(_ deployment: Deployment, _ outcome: inout ClusterOutcome) async throws {
        try await deployment.waitForLinks(of: Self.minorityClient, count: 1, within: Self.timeout)
        var (ports, reasons) = (Set<Int>(), Set<String>())
        let deadline = ContinuousClock.now + .seconds(self.seconds)
        while ContinuousClock.now < deadline {
            for server in Self.minority {
                let rows = try await deployment.admin(server).exposures().filter { $0.client == Self.minorityClient }
                ports.formUnion(rows.compactMap(\.port))
                reasons.formUnion(rows.compactMap(\.reason))
            }
            // Until it is assigned a port, the client reports the 0 of its configuration.
            let exposures = await deployment.clientStatus(Self.minorityClient)?.exposures ?? []
            ports.formUnion(exposures.compactMap(\.port).filter { $0 > 0 })
            try await Task.sleep(for: .milliseconds(200))
        }
        if !ports.isEmpty { outcome.failures.append("the minority assigned ports: \(ports.sorted())") }
        if !reasons.contains(where: { $0.contains("leader") || $0.contains("majority") }) {
            outcome.failures.append("the minority did not explain the missing port; its reasons: \(reasons.sorted())")
        }
    }

    private func expectAgreement(_ deployment: Deployment, _ outcome: inout ClusterOutcome) async throws {
        let (start, servers) = (monotonicSeconds(), Self.majority + Self.minority)
        try await deployment.waitForLeader(among: servers, within: Self.timeout)
        outcome.record("one leader and all peers alive, after healing", (monotonicSeconds() - start) * 1_000, "ms")
        let exposures = try await eventually("the same registry with three ports on all servers", within: Self.timeout) {
            () -> [ExposureRow]? in
            var registries: [Agreement.Registry] = []
            for server in servers {
                let (admin, voters) = (deployment.admin(server), await deployment.serverStatus(server)?.voters ?? [])
                registries.append(
                    .init(voters: voters, clients: try await admin.clients(), exposures: try await admin.exposures()))
            }
            let exposures = registries[0].exposures
            return registries.allSatisfy { $0 == registries[0] } && exposures.compactMap(\.port).count == 3 ? exposures : nil
        }
        outcome.record("the same registry everywhere, after healing", (monotonicSeconds() - start) * 1_000, "ms")
        outcome.failures += Agreement.doubled(exposures).map { "port \($0) was assigned twice" }
    }

    private func expectStreamsOpen(_ ids: [String], _ traffic: TrafficProcesses, _ outcome: inout ClusterOutcome) async throws {
        var streams: [StreamResult] = []
        for id in ids { streams += try await traffic.finish(id, as: StreamsReport.self).streams }
        let ended = streams.filter { $0.end != .open }
        outcome.failures += ended.prefix(3).map { "a stream through the minority ended: \($0.error ?? $0.end.rawValue)" }
        outcome.record(
            "streams through the minority that stayed open", Double(streams.count - ended.count), "of \(streams.count)")
        outcome.record("longest time without a byte on any of them", streams.map(\.longestGapMs).max() ?? 0, "ms")
    }
}
