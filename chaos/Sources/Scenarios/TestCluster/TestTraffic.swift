import Foundation
import TestKit
import Workloads

/// The workloads of a test cluster, each a `gotunnel-chaos load` process: one per client, one per server for the mapped ports,
/// and the control, which sends a client's traffic directly to an apiserver.
final class TestTraffic: Sendable {
    private let cluster: TestCluster
    private let reader: MutexBox<RecordReader>
    private let kubectl = MutexBox<[Observation]>([])

    init(_ cluster: TestCluster) {
        self.cluster = cluster
        let apiservers = cluster.topology.servers.map(\.apiserver) + [Observation.controlApiserver]
        self.reader = MutexBox(RecordReader((Self.processes(of: cluster.topology) + apiservers).map(cluster.recordFile)))
    }

    var dropped: Int { self.reader.with { $0.dropped } }

    func takeObservations() -> [Observation] {
        let kubectl = self.kubectl.with { observations in
            defer { observations = [] }
            return observations
        }
        return self.reader.with { $0.read() } + kubectl
    }

    /// Returns when every long stream is open.
    func start() async throws {
        let (topology, profile) = (self.cluster.topology, self.cluster.scenario.traffic)
        var control = LoadPlan(who: Observation.control, traffic: profile)
        control.apiserver = self.cluster.controlAddress
        let clients = topology.clients.enumerated().map { index, client in
            var plan = LoadPlan(who: client.id, traffic: profile)
            (plan.apiserver, plan.kubelet) = (self.cluster.apiserverAddress(ofClient: index), client.host.kubeletAddress)
            return (plan, client.host)
        }
        try await self.start([(control, self.cluster.controlHost)] + clients)
        // A mapped port is healthy only once the kubelet behind it listens.
        let ports = profile.mapped > 0 ? try await self.mappedPorts() : []
        try await self.start(
            topology.initialServers.map { server in
                var plan = LoadPlan(who: server.id, traffic: profile)
                (plan.mapped, plan.streamsPerMapped) = (ports.map { "\(server.host.address):\($0)" }, profile.mapped)
                return (plan, server.host)
            })
        try self.cluster.kubernetes?.startTraffic { observation in self.kubectl.with { $0.append(observation) } }
    }

    func stop() async {
        await withDiscardingTaskGroup { group in
            for name in Self.processes(of: self.cluster.topology) {
                group.addTask { try? await self.cluster.deployment.stop(name) }
            }
        }
        await self.cluster.kubernetes?.stopTraffic()
    }

    private static func process(of who: String) -> String { who == Observation.control ? who : "load-\(who)" }

    private static func processes(of topology: Topology) -> [String] {
        ([Observation.control] + topology.clients.map(\.id) + topology.initialServers.map(\.id)).map(Self.process)
    }

    private func start(_ loads: [(plan: LoadPlan, host: TestHost)]) async throws {
        let deployment = self.cluster.deployment
        for (plan, host) in loads {
            let name = Self.process(of: plan.who)
            let file = deployment.topology.file("\(name).json")
            try JSONEncoder().encode(plan).write(to: URL(filePath: file))
            let command = [self.cluster.options.harness, "load", "--plan", file, "--output", self.cluster.recordFile(name)]
            deployment.define(name, command: command, on: host)
            try deployment.start(name)
        }
        for name in loads.map({ Self.process(of: $0.plan.who) }) {
            try await eventually("\(name) to open its streams (logs in \(deployment.topology.directory))", within: .seconds(30)) {
                deployment.log(of: name).contains("running")
            }
        }
    }

    /// The mapped port of every client, once all servers have the same ones.
    private func mappedPorts() async throws -> [Int] {
        let topology = self.cluster.topology
        return try await eventually("every client to have a mapped port on every server", within: .seconds(30)) { () -> [Int]? in
            var lists: Set<[Int]> = []
            for server in topology.initialServers {
                let rows = try await self.cluster.deployment.admin(server.id).exposures()
                lists.insert(rows.filter { $0.healthy && $0.name == TestCluster.exposure }.compactMap(\.port).sorted())
            }
            return lists.count == 1 && lists.first?.count == topology.clients.count ? lists.first : nil
        }
    }
}
