import TestKit
import Workloads

/// The servers, clients and apiservers of a scenario, started for one run. Each has its own address, so that all use the ports
/// of a real cluster.
package final class TestCluster: Sendable {
    package struct Options: Sendable {
        /// The directory of the programs under test.
        package var programs: String
        /// The path of `gotunnel-chaos`, which runs the workloads and apiservers.
        package var harness: String
        /// Receives configurations, logs and records; see `ReportFolder`.
        package var folder: String
        /// Added to the environment of servers and clients.
        package var environment: [String: String] = [:]
        /// Adds a real control plane beside the stand-in apiservers.
        package var kubernetes: KubernetesPrograms?

        package init(programs: String, harness: String, folder: String) {
            self.programs = programs
            self.harness = harness
            self.folder = folder
        }
    }

    static let fleet = "fleet"
    static let exposure = "kubelet"

    let scenario: Scenario
    let options: Options
    let deployment: Deployment
    let kubernetes: KubernetesWorkload?

    var topology: Topology { self.deployment.topology }
    var trafficProcesses: TrafficProcesses { TrafficProcesses(deployment: self.deployment, harness: self.options.harness) }
    /// The links that each client should have.
    var linksPerClient: Int { min(self.scenario.topology.links, self.scenario.topology.servers) }

    /// Starts everything but the spares, runs `body`, and tears it all down again.
    static func with<Result>(
        _ scenario: Scenario, _ options: Options, _ body: (TestCluster) async throws -> Result
    ) async throws -> Result {
        if scenario.topology.hasNodeNetwork, options.kubernetes != nil {
            throw TestError("--kubernetes does not work with node_network: leave it out")
        }
        try ReportFolder.prepare(options.folder)
        var topology = Self.topology(of: scenario.topology, in: options.folder, environment: options.environment)
        if scenario.streams != nil { StreamWorkload.configure(&topology) }
        if options.kubernetes != nil { KubernetesWorkload.addService(to: &topology) }
        return try await Deployment(topology, programs: options.programs, environment: options.environment).use { deployment in
            let cluster = TestCluster(scenario, options, deployment)
            do {
                try await cluster.start()
                let result = try await body(cluster)
                await cluster.kubernetes?.shutDown()
                return result
            } catch {
                await cluster.kubernetes?.shutDown()
                throw error
            }
        }
    }

    private init(_ scenario: Scenario, _ options: Options, _ deployment: Deployment) {
        self.scenario = scenario
        self.options = options
        self.deployment = deployment
        self.kubernetes = options.kubernetes.map { KubernetesWorkload(deployment.topology, $0) }
    }

    static func topology(of spec: TopologySpec, in folder: String, environment: [String: String] = [:]) -> Topology {
        // Where the installed units suffice, they are tested unmodified.
        let isPair = spec.servers + spec.spares == 1 && spec.clients == 1 && environment.isEmpty
        var topology = Topology(
            servers: spec.servers, spares: spec.spares, clients: spec.clients, extraHosts: spec.apiserverDelay == nil ? 0 : 1,
            network: spec.network, directory: folder,
            supervision: !spec.isSupervised ? .none : isPair ? .installedUnits : .generatedUnits)
        (topology.roundTrip, topology.stateDiskBytes) = (spec.roundTrip, spec.disk)
        let hasHealth = spec.serviceLines.contains { $0.hasPrefix("health:") }
        let health = hasHealth ? [] : ["health: {type: https, path: /readyz, interval: 1s, timeout: 1s, insecure: true}"]
        for index in topology.servers.indices {
            let target = topology.apiserver(index, of: spec).address
            topology.servers[index].services = [
                .init(name: "apiserver", target: target, extraLines: health + spec.serviceLines)
            ]
            topology.servers[index].exposurePorts = ["20000-20999"]
            topology.servers[index].extraLines = spec.serverLines
            if spec.engine == .etcd { topology.servers[index].cluster?.engine = .etcd }
        }
        for (index, client) in topology.clients.enumerated() {
            topology.clients[index].links = spec.links
            topology.clients[index].forwards = [.init(listen: client.host.apiserverAddress, service: "apiserver")]
            topology.clients[index].exposures = [.init(name: Self.exposure, target: client.host.kubeletAddress)]
            topology.clients[index].extraLines = spec.clientLines
        }
        if spec.hasNodeNetwork { NodeNetworkSetup.configure(&topology, spec) }
        return topology
    }

    // MARK: Places

    /// The control runs on the first client's host.
    var controlHost: TestHost { self.topology.clients.first?.host ?? .loopback }
    var controlAddress: String { "\(self.controlHost.address):16443" }

    /// Where the workload of the client with this index dials the apiserver.
    func apiserverAddress(ofClient index: Int) -> String {
        guard self.scenario.topology.hasNodeNetwork else { return self.topology.clients[index].host.apiserverAddress }
        return NodeNetworkSetup.apiserverAddress(ofClient: index, in: self.topology)
    }

    func recordFile(_ name: String) -> String { self.topology.file("\(name).jsonl") }

    /// The host of a server, client or apiserver.
    func host(of name: String) throws -> TestHost {
        if let index = self.topology.servers.firstIndex(where: { $0.apiserver == name }) {
            return self.topology.apiserver(index, of: self.scenario.topology).host
        }
        guard let host = self.topology.host(of: name) else { throw TestError("\(name) has no host") }
        return host
    }

    /// The processes that a fault on `name` hits: the backend of the `streams` shares the fate of its apiserver.
    func processes(of name: String) -> [String] {
        let server = self.scenario.streams == nil ? nil : self.topology.initialServers.first { $0.apiserver == name }
        return [name] + (server.map { [TrafficProcesses.backend(of: $0.id)] } ?? [])
    }

    // MARK: Starting

    private func start() async throws {
        let topology = self.topology
        let spec = self.scenario.topology
        if spec.hasNodeNetwork { try NodeNetworkSetup.prepare(self.deployment) }
        for (index, server) in topology.servers.enumerated() {
            let place = topology.apiserver(index, of: spec)
            if spec.hasNodeNetwork {
                let cluster: [String] = ["--cluster", topology.file(NodeNetworkSetup.clusterFile)]
                self.defineApiserver(server.apiserver, "0.0.0.0:\(StandInCluster.port)", on: place.host, options: cluster)
            } else {
                self.defineApiserver(server.apiserver, place.address, on: place.host)
            }
        }
        if let delay = spec.apiserverDelay {
            _ = try TestError.markingUnsupported { try self.deployment.network?.begin(.delay(topology.hosts.count - 1, delay)) }
        }
        if spec.engine == .etcd { try await self.deployment.startEtcd() }
        if spec.isBalanced {
            try await self.deployment.insertBalancer()
        } else if spec.isProxied {
            try await self.deployment.insertProxies()
            try self.deployment.advertiseProxies()
        }
        if self.scenario.streams != nil { try await StreamWorkload.startBackends(self.trafficProcesses) }
        self.defineApiserver(Observation.controlApiserver, self.controlAddress, on: self.controlHost)
        for name in topology.initialServers.map(\.apiserver) + [Observation.controlApiserver] { try self.deployment.start(name) }
        try await self.kubernetes?.startControlPlane(leftovers: self.deployment.leftovers)
        try await self.deployment.startServers()
        if self.scenario.topology.fleet > 0 { try self.startFleet() }
        try await self.deployment.startClients()
        if spec.hasNodeNetwork { try await NodeNetworkSetup.waitUntilUp(self.deployment) }
    }

    private func defineApiserver(_ name: String, _ address: String, on host: TestHost, options: [String] = []) {
        let arguments = [
            "--name", name, "--listen", address, "--output", self.recordFile(name), "--interval",
            "\(self.scenario.traffic.eventInterval)",
        ]
        self.deployment.define(name, command: [self.options.harness, "apiserver"] + arguments + options, on: host)
    }

    private func startFleet() throws {
        let (spec, topology) = (self.scenario.topology, self.topology)
        let arguments = [
            "--clients", "\(spec.fleet)", "--links", "\(spec.links)", "--token-file", topology.file("token"), "--state",
            topology.file("state-fleet"),
        ]
        let servers = topology.initialServers.flatMap { ["--server", $0.address] }
        self.deployment.define(Self.fleet, command: [self.options.harness, "fleet"] + arguments + servers)
        try self.deployment.start(Self.fleet)
    }
}

extension Topology {
    /// Where the apiserver of a server runs: beside it, or with `apiserver_delay` on the last host.
    fileprivate func apiserver(_ index: Int, of spec: TopologySpec) -> (host: TestHost, address: String) {
        let own = self.servers[index].host
        guard spec.apiserverDelay != nil, let remote = self.hosts.last else { return (own, own.apiserverAddress) }
        return (remote, "\(remote.address):\(6_443 + index)")
    }
}

extension Topology.Server {
    /// The name of the stand-in apiserver that is this server's only target.
    var apiserver: String { self.id.replacing("controller", with: "apiserver") }
}

extension TestHost {
    /// The apiserver on a server's host; the forward to it on a client's.
    var apiserverAddress: String { "\(self.address):6443" }
    var kubeletAddress: String { "\(self.address):10250" }
}
