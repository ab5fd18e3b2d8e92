import ClusterAPI
import Foundation
import Logging
import Settings
import TunnelServer
import TunnelWire

/// Two cluster members that run in this process and publish registrations of clients that do not exist: far more than one machine
/// could connect. Each holds every other one.
final class SyntheticRegistrations: Sendable {
    let count: Int
    private let servers: [GotunnelServer]
    private let installation: WireID
    private let epoch = UInt64(Date.now.timeIntervalSince1970 * 1_000)

    private init(count: Int, servers: [GotunnelServer]) {
        var generator = SystemRandomNumberGenerator()
        (self.count, self.servers, self.installation) = (count, servers, WireID.random(using: &generator))
    }

    /// Runs a server for each of the two configuration files until `body` returns.
    static func with(count: Int, configurations: [String], _ body: (SyntheticRegistrations) async throws -> Void) async throws {
        let environment = ConfigEnvironment.current(environment: [:])
        var logger = Logger(label: "synthetic")
        logger.logLevel = .critical
        var running: [(server: GotunnelServer, task: Task<Void, any Error>)] = []
        var failure: (any Error)?
        do {
            for path in configurations {
                let settings = try SettingsLoader.loadServer(path: path, in: environment)
                let server = try await GotunnelServer.make(settings, configEnvironment: environment, logger: logger, threads: 1)
                running.append((server, Task { try await server.run() }))
            }
            try await body(SyntheticRegistrations(count: count, servers: running.map(\.server)))
        } catch {
            failure = error
        }
        for (server, task) in running {
            task.cancel()
            _ = await task.result
            await server.end()
        }
        if let failure { throw failure }
    }

    static func name(_ number: Int) -> String { "worker-\(number)" }

    /// The registration's `since`, which tells its two versions apart.
    func since(isChanged: Bool) -> UInt64 { self.epoch + (isChanged ? 1 : 0) }

    /// Publishes what a worker with a kubelet registers.
    func publish(_ number: Int, isChanged: Bool) {
        let record = ClientRecord(
            installation: self.installation, instance: self.installation,
            address: "10.\(number >> 16 & 255).\(number >> 8 & 255).\(number & 255):40000",
            since: self.since(isChanged: isChanged),
            exposures: [ExposureRecord(name: "kubelet", port: .none, isHealthy: true)])
        self.servers[number % 2].publishForTesting(client: Self.name(number), record)
    }

    /// Whether each of the two knows the other's registrations.
    var areExchanged: Bool { self.servers.allSatisfy { $0.countElsewhere() >= self.count / 2 } }

    /// Whether the server that does not hold a registration has learned of its change.
    func hasPropagated(_ number: Int) -> Bool {
        self.servers[1 - number % 2].knownElsewhere(client: Self.name(number)).first?.since == self.since(isChanged: true)
    }
}
