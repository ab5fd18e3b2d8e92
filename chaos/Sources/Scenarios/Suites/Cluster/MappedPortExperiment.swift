import TestKit
import Workloads

/// A client with a single link has a mapped port on three servers. When the server that holds the link is killed, the port must
/// answer again on the other two.
struct MappedPortExperiment {
    let kills: Int

    @Sendable func run(_ context: ExperimentContext, _ outcome: inout ClusterOutcome) async throws {
        var topology = Topology(servers: 3, clients: 1, network: .loopback, directory: context.directory)
        let (client, servers) = (topology.clients[0], topology.servers)
        let target = TrafficProcesses.httpsAddress(on: client.host)
        topology.clients[0].links = 1
        topology.clients[0].servers = [servers[0].address]
        topology.clients[0].exposures = [.init(name: "web", target: target)]
        var samples = MappedPortSamples()
        try await context.deploy(topology) { deployment, traffic in
            try await traffic.startBackend(for: client.id, on: client.host)
            try await deployment.startServers()
            try await deployment.startClients()
            for round in 1...self.kills {
                try await deployment.waitForLeader(among: servers.map(\.id), within: .seconds(30))
                let port = try await deployment.waitForPort(of: "web", client: client.id, on: servers.map(\.id))
                for server in servers {
                    try await traffic.startRequests(
                        "requests-\(round)-\(server.id)", every: "20ms", to: "\(server.host.address):\(port)", control: target,
                        on: server.host)
                }
                try await Task.sleep(for: .seconds(2))
                let linked = await deployment.linkedServers(of: client.id)
                guard linked.count == 1, let holder = linked.first else {
                    throw TestError("the client has \(linked.count) links")
                }
                context.log("kill \(holder)")
                let killed = monotonicSeconds()
                await deployment.kill(holder)
                try await Task.sleep(for: .seconds(4))
                for server in servers {
                    let report = try await traffic.finish("requests-\(round)-\(server.id)", as: RequestsReport.self)
                    samples.add(report, killedAt: killed * 1_000 - report.startedAtMs, isSurvivor: server.id != holder)
                }
                try deployment.start(holder)
            }
        }
        samples.report(into: &outcome)
    }
}

/// Sorts the requests to one mapped port by their time relative to the kill. Times are in milliseconds.
struct MappedPortSamples {
    private static let limit = 300.0

    private var before: [Timings.Sample] = []
    private var firstAnswers: [Timings.Sample] = []
    private var after: [Timings.Sample] = []
    private var (failedInFlight, failedInOutage, heldInOutage) = (0, 0, 0)

    mutating func add(_ report: RequestsReport, killedAt kill: Double, isSurvivor: Bool) {
        let control = report.requests.filter { $0.path == .control }.map(\.tookMs).max() ?? 0
        let requests = report.requests.filter { $0.path == .forward }
        let firstAnswer = requests.filter { $0.ok && $0.atMs >= kill }.map { $0.atMs + $0.tookMs }.min()
        if isSurvivor { self.firstAnswers.append(.init(took: firstAnswer.map { $0 - kill }, control: control)) }
        for request in requests {
            let sample = Timings.Sample(took: request.ok ? request.tookMs : nil, control: control)
            if request.atMs + request.tookMs < kill {
                self.before.append(sample)
            } else if !isSurvivor {
                continue
            } else if request.atMs < kill {
                if !request.ok { self.failedInFlight += 1 }
            } else if request.atMs < firstAnswer ?? .infinity {
                if request.ok { self.heldInOutage += 1 } else { self.failedInOutage += 1 }
            } else {
                self.after.append(sample)
            }
        }
    }

    func report(into outcome: inout ClusterOutcome) {
        let before = Timings("new connections before", self.before)
        outcome.check(Timings("first answer on a survivor", self.firstAnswers, limit: Self.limit))
        outcome.check(Timings("new connections from then on", self.after, limit: Self.limit))
        outcome.check(before)
        if before.never > 0 { outcome.failures.append("\(before.never) connections failed before the kill") }
        outcome.record("in flight at a survivor during the kill, failed", Double(self.failedInFlight), "connections")
        outcome.record("opened before the first answer, failed", Double(self.failedInOutage), "connections")
        outcome.record("opened before the first answer, held and served", Double(self.heldInOutage), "connections")
    }
}
