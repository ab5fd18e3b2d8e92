import AdminModel
import Foundation
import TestKit
import Workloads

extension ChaosRun {
    /// Runs the scenario on a new test cluster.
    package func run(onTestCluster options: TestCluster.Options) async throws -> ChaosOutcome {
        self.log("\(self.scenario.topology.servers) servers, \(self.scenario.topology.clients) clients, seed \(self.seed)")
        return try await TestCluster.with(self.scenario, options) {
            try await self.run(on: TestClusterSystem($0, seed: self.seed))
        }
    }
}

/// A test cluster as a `ChaosRun` sees it.
struct TestClusterSystem: SystemUnderTest {
    let monitor: ClusterMonitor
    let executor: any FaultExecutor
    private let cluster: TestCluster
    private let admin: Admin
    private let traffic: TestTraffic
    private let streams: StreamWorkload?
    private let ports: PortWorkload

    init(_ cluster: TestCluster, seed: UInt64) {
        self.cluster = cluster
        self.admin = Admin(deployment: cluster.deployment)
        self.monitor = ClusterMonitor(
            self.admin, servers: cluster.topology.servers.map(\.id), clients: cluster.topology.clients.map(\.id),
            interval: .milliseconds(200))
        self.executor = TestClusterExecutor(cluster)
        self.traffic = TestTraffic(cluster)
        self.streams = cluster.scenario.streams.map { StreamWorkload($0, cluster.trafficProcesses, seed: seed) }
        self.ports = PortWorkload(cluster.deployment, rate: cluster.scenario.traffic.newPorts)
    }

    func startWorkloads() async throws {
        try await self.traffic.start()
        try await self.streams?.open()
        self.ports.start()
    }

    func stopWorkloads() async {
        await self.ports.stop()
        await self.traffic.stop()
    }

    func takeObservations() -> [Observation] { self.traffic.takeObservations() }

    /// All clients of a test cluster are known, so their registrations and links are checked as well.
    func disagreements() async -> [String] {
        let snapshot = await self.monitor.snapshot(of: self.executor.candidates.servers)
        let links = self.cluster.linksPerClient
        var differences = snapshot.disagreements
        for client in snapshot.clientStatuses {
            let servers = Set(client.linkedServers).count
            if servers < links { differences.append("\(client.name) has \(servers) of \(links) links") }
            for exposure in client.exposures where exposure.port == nil {
                differences.append("\(client.name)/\(exposure.name) has no mapped port: \(exposure.reason ?? "no reason given")")
            }
        }
        var registries: [(server: String, registry: Agreement.Registry)] = []
        for server in snapshot.servers {
            guard case .server(let status)? = server.status, let exposures = server.exposures else { continue }
            guard let clients = try? await self.cluster.deployment.admin(server.name).clients() else {
                differences.append("\(server.name) does not list its clients")
                continue
            }
            registries.append((server.name, Agreement.Registry(voters: status.voters, clients: clients, exposures: exposures)))
        }
        guard let (first, registry) = registries.first else { return differences }
        differences += registries.filter { $0.registry != registry }.map { "the registries of \($0.server) and \(first) differ" }
        let expected = snapshot.clients.count + self.cluster.scenario.topology.fleet
        if registry.clients.count != expected {
            differences.append("\(registry.clients.count) of \(expected) clients are registered")
        }
        let underlinked = registry.clients.filter { $0.servers.count < links }
        if let example = underlinked.first {
            differences.append("\(underlinked.count) clients are on too few servers, such as \(example.name)")
        }
        return differences
    }

    func complete(_ history: inout History) async throws {
        let deployment = self.cluster.deployment
        try await self.streams?.finish(into: &history)
        if self.cluster.scenario.topology.apiserverDelay != nil { history.hedges = try await self.countHedges() }
        history.portRequests = self.ports.requests
        history.dropped = self.traffic.dropped
        history.usage = self.admin.samples.with { $0 }
        history.lives = deployment.processRecords()
        history.addLogs(of: deployment)
    }

    /// Nil if no apiserver is running.
    private func countHedges() async throws -> HedgeRecord? {
        let deployment = self.cluster.deployment
        guard let pid = deployment.topology.servers.lazy.compactMap({ deployment.pid($0.apiserver) }).first,
            let accepted = try KernelCounters.value("PassiveOpens", of: pid)
        else { return nil }
        var record = HedgeRecord(opens: 0, dialHedges: 0, accepted: accepted)
        for client in deployment.topology.clients.map(\.id) {
            record.opens += try await deployment.metric("gotunnel_streams_opened_total{opener=\"local\"}", of: client)
            record.dialHedges += try await deployment.metric("gotunnel_hedged_opens_total{stage=\"dial\"}", of: client)
        }
        return record
    }

    /// Reads the admin sockets, and samples each process from /proc about once a second on the way.
    private struct Admin: StatusSource {
        let deployment: Deployment
        let samples = MutexBox<[ProcessSample]>([])
        let lastSampled = MutexBox<[String: Double]>([:])

        func status(of name: String) async throws -> DaemonStatus {
            let now = monotonicSeconds()
            if now - self.lastSampled.with({ $0[name] ?? 0 }) >= 1 {
                self.lastSampled.with { $0[name] = now }
                let sample = self.deployment.pid(name).flatMap { ProcessSample(of: $0, name: name, at: now) }
                if let sample { self.samples.with { $0.append(sample) } }
            }
            return try await self.deployment.admin(name, timeout: .seconds(1)).status()
        }

        func exposures(on server: String) async throws -> [ExposureRow] {
            try await self.deployment.admin(server, timeout: .seconds(1)).exposures()
        }
    }
}
