import TestKit
import Workloads

/// The `streams` of a scenario: a backend beside every server and the first client, and generators that keep streams open to them.
final class StreamWorkload: Sendable {
    private struct Generator {
        var id: String
        /// Set for streams through a mapped port, whose backend is the client's.
        var server: String?
        var isBulk: Bool
    }

    private static let service = "pattern"

    private let profile: StreamProfile
    private let processes: TrafficProcesses
    private let seed: UInt64
    private let generators = MutexBox<[Generator]>([])

    private var deployment: Deployment { self.processes.deployment }
    private var client: Topology.Client { self.deployment.topology.clients[0] }

    private static func backends(in topology: Topology) -> [(node: String, host: TestHost)] {
        topology.initialServers.map { ($0.id, $0.host) } + [(topology.clients[0].id, topology.clients[0].host)]
    }

    private static func forward(on host: TestHost) -> String { "\(host.address):7001" }

    /// Adds the service, the forward and the exposure that the streams use.
    static func configure(_ topology: inout Topology) {
        for (index, server) in topology.servers.enumerated() {
            topology.servers[index].services.append(
                .init(name: self.service, target: TrafficProcesses.patternAddress(on: server.host)))
        }
        let host = topology.clients[0].host
        topology.clients[0].forwards.append(.init(listen: self.forward(on: host), service: self.service))
        topology.clients[0].exposures.append(.init(name: self.service, target: TrafficProcesses.patternAddress(on: host)))
    }

    init(_ profile: StreamProfile, _ processes: TrafficProcesses, seed: UInt64) {
        (self.profile, self.processes, self.seed) = (profile, processes, seed)
    }

    /// Call this before the servers start, so that their first health checks succeed.
    static func startBackends(_ processes: TrafficProcesses) async throws {
        for backend in self.backends(in: processes.deployment.topology) {
            try await processes.startBackend(for: backend.node, on: backend.host)
        }
    }

    /// Returns when all streams are open. Bulk streams come first: a handoff that is full keeps the oldest connections.
    func open() async throws {
        let servers = self.deployment.topology.initialServers
        switch self.profile.route {
        case .twoServers:
            try await self.open(self.profile.bulk, isBulk: true)
            try await self.open(self.profile.count / 2, isBulk: false)
            try await self.moveClient()
            try await self.open(self.profile.count - self.profile.count / 2, isBulk: false)
        case .forwardAndMapped:
            let port = try await self.deployment.waitForPort(of: Self.service, client: self.client.id, on: servers.map(\.id))
            for (count, isBulk) in [(self.profile.bulk, true), (self.profile.count, false)] {
                try await self.open(count / 2, isBulk: isBulk)
                let mapped = count - count / 2
                for (index, server) in servers.enumerated() {
                    try await self.open((mapped + servers.count - 1 - index) / servers.count, isBulk: isBulk, at: (server, port))
                }
            }
        }
    }

    private func moveClient() async throws {
        let before = await self.deployment.activeServer(of: self.client.id)
        try await Operations(self.deployment).move(self.client.id)
        try await eventually("\(self.client.id) to move to another server") {
            await self.deployment.activeServer(of: self.client.id).map { $0 != before } ?? false
        }
    }

    private func open(_ count: Int, isBulk: Bool, at mapped: (server: Topology.Server, port: Int)? = nil) async throws {
        guard count > 0 else { return }
        let number = self.generators.with { $0.count }
        let id = "streams-\(number + 1)"
        let pace = isBulk ? "32768/5ms" : "\(self.profile.writeBytes)/\(self.profile.writeInterval.wholeMilliseconds)ms"
        // A stream's data follows from the seed plus its number, so the generators' ranges must not overlap.
        var options = ["--pace", pace, "--seed", "\(self.seed &+ UInt64(number * StreamsPlan.streamLimit))"]
        switch self.profile.finish {
        case .never: break
        case .atEnd: options += ["--finish-at-end"]
        case .after(let range):
            options += ["--finish-after", "\(range.lowerBound.wholeMilliseconds)ms..\(range.upperBound.wholeMilliseconds)ms"]
        }
        let address = mapped.map { "\($0.server.host.address):\($0.port)" } ?? Self.forward(on: self.client.host)
        try await self.processes.startStreams(id, count: count, to: address, on: mapped?.server.host ?? self.client.host, options)
        self.generators.with { $0.append(Generator(id: id, server: mapped?.server.id, isBulk: isBulk)) }
    }

    /// Stops the generators, and adds what they and the backends saw to the history.
    func finish(into history: inout History) async throws {
        for generator in self.generators.with({ $0 }) {
            let report = try await self.processes.finish(generator.id, as: StreamsReport.self)
            let time = { (milliseconds: Double) in (report.startedAtMs + milliseconds) / 1_000 }
            history.streams += report.streams.map { stream in
                StreamRecord(
                    server: generator.server ?? stream.server, isBulk: generator.isBulk, opened: stream.openedAtMs.map(time),
                    ended: stream.endedAtMs.map(time), end: stream.end, bytes: stream.bytesUp + stream.bytesDown,
                    longestGap: stream.longestGapMs / 1_000, error: stream.error, harm: stream.harm)
            }
            history.stalls += report.stallsMs.enumerated().map { second, stall in
                StallSample(t: time(Double(second + 1) * 1_000), seconds: stall / 1_000, isBulk: generator.isBulk)
            }
        }
        var total = BackendStats()
        for backend in Self.backends(in: self.deployment.topology) {
            total = total + (try await self.processes.backendStats(on: backend.host))
        }
        history.backends = total
    }
}
