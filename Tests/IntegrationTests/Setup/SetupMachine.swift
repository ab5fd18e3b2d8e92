import Foundation
import TestKit
import Testing

/// A machine for the setup commands: a directory for `--root`, and a daemon that is started with the command that they print.
struct SetupMachine: Sendable {
    let name: String
    let root: String
    let port: Int
    private let deployment: Deployment

    init(_ name: String, in deployment: Deployment, directory: String? = nil) throws {
        self.name = name
        self.root = "\(deployment.topology.directory)/\(directory ?? name)"
        self.port = try Ports.free()
        self.deployment = deployment
    }

    /// The options that make it a controller on loopback.
    var addresses: [String] { ["--advertise", "127.0.0.1:\(self.port)", "--listen", "127.0.0.1"] }
    var server: AdminAccess { AdminAccess(socket: "\(self.root)/run/gotunnel/server.sock") }
    var client: AdminAccess { AdminAccess(socket: "\(self.root)/run/gotunnel/client.sock") }

    /// The files under its root, by relative path, with their contents. A server writes the workers' history at any time.
    var files: [String: String] {
        let paths = ((try? FileManager.default.subpathsOfDirectory(atPath: self.root)) ?? []).filter {
            !$0.contains("workers.history")
        }
        return Dictionary(uniqueKeysWithValues: paths.map { ($0, readFile("\(self.root)/\($0)")) })
    }

    /// Runs `init`, `join` or `leave`.
    func run(_ arguments: [String], input: String? = nil) async throws -> CommandResult {
        try await TemporaryFolder.with { folder in
            let name = ["leave", "readdress"].contains(arguments.first) ? [] : ["--name", self.name]
            return try await Command.result(
                of: [Programs.ctl] + arguments + name + ["--root", self.root],
                inputFile: input.map { try folder.write("input", $0) }, within: .seconds(90))
        }
    }

    /// The `--json` output of a command that must succeed.
    @discardableResult
    func json(_ arguments: [String], input: String? = nil) async throws -> JSON {
        let result = try await self.run(arguments + ["--json"], input: input)
        guard result.end == .exit(0) else { throw TestError("gotunnelctl \(arguments[0]) on \(self.name): \(result)") }
        return try JSON(result.output)
    }

    /// Runs a command, starts the daemon, and repeats the command, which then waits until the daemon works.
    @discardableResult
    func setUp(_ arguments: [String]) async throws -> JSON {
        try await self.start(#require(try await self.json(arguments)["start_command"].text))
        return try await self.json(arguments)
    }

    func start(_ command: String) async throws {
        self.deployment.define(self.name, command: ["sh", "-c", "exec \(command)"])
        try await self.start()
    }

    func start() async throws {
        try self.deployment.start(self.name)
        try await eventually("the admin API of \(self.name)", within: .seconds(30)) {
            (try? await self.server.status()) != nil ? true : try await self.client.status()["kind"].text == "client"
        }
    }

    func invite(_ arguments: String...) async throws -> String {
        let command = try await Command.output(of: [Programs.ctl, "invite"] + arguments + ["--socket", self.server.socket])
        return String(command.split(whereSeparator: \.isWhitespace)[2])
    }

    func enrolledWorkers() async throws -> [String] {
        try JSON(try await self.server.request("/v1/enrolment").body)["workers"].items.compactMap { $0["name"].text }
    }

    /// Whether this controller has a session with `worker` itself.
    func serves(_ worker: String) async throws -> Bool {
        try JSON(try await self.server.request("/v1/clients").body).items.contains {
            $0["name"].text == worker && $0["servers"].items.contains(.string(self.name))
        }
    }

    /// Edits `server.yaml` or `client.yaml` as an operator would.
    func edit(_ file: String, _ change: (String) -> String) throws {
        let path = "\(self.root)/etc/gotunnel/\(file)"
        try writeFile(path, change(readFile(path)), mode: 0o644)
    }

    /// Expects one line on standard error, and no change to its files.
    func expectRefusal(
        _ arguments: [String], code: Int32, saying words: String, sourceLocation: SourceLocation = #_sourceLocation
    ) async throws {
        let before = self.files
        let result = try await self.run(arguments)
        #expect(
            result.end == .exit(code) && result.output.isEmpty && result.errorLines.count == 1 && result.errors.contains(words),
            "\(result)", sourceLocation: sourceLocation)
        #expect(self.files == before, sourceLocation: sourceLocation)
    }
}
