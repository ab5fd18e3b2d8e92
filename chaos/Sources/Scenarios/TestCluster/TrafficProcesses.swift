import Foundation
import TestKit
import Workloads

/// Runs `gotunnel-chaos backend` and `gotunnel-chaos traffic` as helpers of a deployment.
struct TrafficProcesses: Sendable {
    let deployment: Deployment
    /// The path of gotunnel-chaos.
    let harness: String

    static func httpsAddress(on host: TestHost) -> String { "\(host.address):7443" }
    static func patternAddress(on host: TestHost) -> String { "\(host.address):7000" }
    static func backend(of node: String) -> String { "backend-\(node)" }

    /// Starts a backend that calls itself `node`, on that node's host.
    func startBackend(for node: String, on host: TestHost) async throws {
        let arguments = ["--name", node, "--https", Self.httpsAddress(on: host), "--pattern", Self.patternAddress(on: host)]
        try await self.start(Self.backend(of: node), ["backend"] + arguments, on: host, until: "ready")
    }

    func backendStats(on host: TestHost) async throws -> BackendStats {
        let url = "https://\(Self.httpsAddress(on: host))/stats"
        let text = try await Command.output(of: host.command(["curl", "-sk", "--noproxy", "*", url]), within: .seconds(10))
        return try JSONDecoder().decode(BackendStats.self, from: Data(text.utf8))
    }

    /// Returns when every stream has opened or failed.
    func startStreams(_ id: String, count: Int, to address: String, on host: TestHost, _ options: [String] = []) async throws {
        let arguments = ["--forward", address, "--count", "\(count)", "--duration", "24h", "--output", self.output(id)]
        try await self.start(id, ["traffic", "streams"] + arguments + options, on: host, until: "opened")
        // The generator exits by itself when its last stream has ended.
        self.deployment.expectExit(of: id)
    }

    func startRequests(_ id: String, every interval: String, to address: String, control: String, on host: TestHost) async throws
    {
        let arguments = ["--forward", address, "--control", control, "--interval", interval, "--duration", "5m"]
        try await self.start(id, ["traffic", "requests", "--output", self.output(id)] + arguments, on: host, until: "started")
    }

    /// Stops a generator and reads its report.
    func finish<Report: Decodable>(_ id: String, as type: Report.Type) async throws -> Report {
        try await self.deployment.stop(id)
        return try TrafficFile.read(type, from: self.output(id))
    }

    private func output(_ id: String) -> String { self.deployment.topology.file("\(id).json") }

    private func start(_ id: String, _ arguments: [String], on host: TestHost, until word: String) async throws {
        self.deployment.define(id, command: [self.harness] + arguments, on: host)
        try self.deployment.start(id)
        try await eventually("\(id) to print \"\(word)\"", within: .seconds(60)) { self.deployment.log(of: id).contains(word) }
    }
}
