import Foundation
import TestKit
import TunnelClient
import Workloads

/// Many clients lose one of three servers at once: they must reconnect soon, and not all at the same instant. The clients run in
/// this process, so that their links can be counted ten times a second.
struct FleetExperiment {
    let clients: Int

    func run(_ context: ExperimentContext) async throws -> FleetOutcome {
        let topology = Topology(servers: 3, clients: 0, network: .loopback, directory: context.directory)
        return try await context.deploy(topology) { deployment, _ in
            try await deployment.startServers()
            context.log("starting \(self.clients) clients")
            let start = monotonicSeconds()
            let fleet = try await ChaosFleet(
                clients: self.clients, links: 2, servers: topology.servers.map(\.address), tokenFile: topology.file("token"),
                state: context.directory
            ).start(dialsAtATime: nil)
            do {
                let outcome = try await self.measure(fleet, startedAt: start, deployment)
                try await fleet.stop()
                return outcome
            } catch {
                try? await fleet.stop()
                throw error
            }
        }
    }

    private func measure(_ fleet: LightClients, startedAt start: Double, _ deployment: Deployment) async throws -> FleetOutcome {
        try await eventually("every client to have two links", within: .seconds(90), every: .milliseconds(100)) {
            try await fleet.snapshot().clients(withAtLeast: 2) == self.clients
        }
        let gathered = monotonicSeconds() - start
        // Dials that lost a race may still be in flight.
        try await Task.sleep(for: .seconds(2))
        let victim = deployment.topology.servers[0].id
        let (before, overflows) = (try await fleet.snapshot(), try Self.listenOverflows())
        let linksElsewhere = { (snapshot: LightClients.Snapshot) in
            snapshot.byServer.filter { $0.key != victim }.values.reduce(0, +)
        }
        var (links, peak) = (linksElsewhere(before), 0)
        let killed = monotonicSeconds()
        await deployment.kill(victim)
        try await eventually("every client to have two links again", within: .seconds(60), every: .milliseconds(100)) {
            let now = try await fleet.snapshot()
            (links, peak) = (linksElsewhere(now), max(peak, linksElsewhere(now) - links))
            return now.byServer[victim] == nil && now.clients(withAtLeast: 2) == self.clients
        }
        return FleetOutcome(
            clients: self.clients, gathered: gathered, lost: before.byServer[victim] ?? 0, recovered: monotonicSeconds() - killed,
            peak: peak, overflows: try Self.listenOverflows() - overflows)
    }

    private static func listenOverflows() throws -> Int { try KernelCounters.value("ListenOverflows", of: getpid()) ?? 0 }
}

struct FleetOutcome: ExperimentOutcome {
    let clients: Int
    /// Seconds from the start until every client had two links.
    let gathered: Double
    /// The links of the killed server.
    let lost: Int
    /// Seconds from the kill until every client had two links again.
    let recovered: Double
    /// The most links that came up within 100 ms.
    let peak: Int
    let overflows: Int
    let broken: [String]

    init(clients: Int, gathered: Double, lost: Int, recovered: Double, peak: Int, overflows: Int) {
        (self.clients, self.gathered, self.lost) = (clients, gathered, lost)
        (self.recovered, self.peak, self.overflows) = (recovered, peak, overflows)
        self.broken = [
            (recovered > 10, "it took more than 10 s until all clients had two links again"),
            (overflows > 0, "a listen queue overflowed \(overflows) times"),
            (peak * 4 > lost, "more than a quarter of the links came back within 100 ms"),
        ].filter(\.0).map(\.1)
    }

    var failures: [String] { self.broken }
    var isInconclusive: Bool { false }

    var lines: [String] {
        [
            "\(self.clients) clients lose one of three servers (\(self.lost) links): \(self.result)",
            "    all have two links again after \(readable(self.recovered)); at most \(self.peak) came up within 100 ms; "
                + "\(self.overflows) listen queue overflows",
        ]
    }
}
