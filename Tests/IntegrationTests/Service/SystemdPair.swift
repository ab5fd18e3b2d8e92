import Foundation
import TestKit
import Testing

/// The installed unit of each role.
extension Topology.Role {
    var name: String { "gotunnel-\(self.rawValue).service" }
    var socket: String { "/run/gotunnel/\(self.rawValue).sock" }
}

/// A `Deployment` of one server and one client under the project's own units, in the sandbox of `scripts/test-systemd`.
struct SystemdPair: Sendable {
    typealias Unit = Topology.Role

    static let isAvailable = ProcessInfo.processInfo.environment["GOTUNNEL_SYSTEMD"] == "1"

    let deployment: Deployment
    let linkPort: Int
    let forwardPort: Int
    let mappedPort: Int
    /// The target of both the server's service and the client's exposure.
    let echo: TestServer

    /// Runs `body` with a new pair.
    ///
    /// - Parameters:
    ///   - dropIns: more lines for the `[Service]` section of a unit.
    ///   - starts: the units to start first.
    static func with(
        dropIns: [Unit: [String]] = [:], starts: [Unit] = [.server, .client], _ body: (SystemdPair) async throws -> Void
    ) async throws {
        try await Deployment.with(supervision: .installedUnits) { deployment, folder in
            let pair = SystemdPair(
                deployment: deployment, linkPort: try Ports.free(), forwardPort: try Ports.free(), mappedPort: try Ports.free(),
                echo: try await TestServer.echo())
            try folder.write("token", sampleToken)
            for unit in [Unit.server, .client] {
                try pair.configure(unit)
                deployment.eraseState(of: unit.rawValue)
                try pair.writeDropIn(unit.name, ["[Service]"] + dropIns[unit, default: []])
            }
            try await pair.systemctl("daemon-reload")
            for unit in starts { try await pair.systemctl("start", unit.name) }
            if starts.contains(.client) { try await pair.waitForTunnel() }
            try await body(pair)
            await pair.echo.stop()
        }
    }

    /// Rewrites a configuration. A key in `extra` replaces the generated one.
    func configure(_ unit: Unit, extra: [String] = []) throws {
        let target = "127.0.0.1:\(self.echo.port)"
        switch unit {
        case .server:
            var server = Topology.Server(id: "server", name: "controller-1", port: self.linkPort)
            server.services = [.init(name: "echo", target: target)]
            server.extraLines = ["drain_timeout: 20s"] + extra
            try self.deployment.configure(server)
        case .client:
            var client = Topology.Client(id: "client", name: "worker-1", servers: ["127.0.0.1:\(self.linkPort)"])
            client.forwards = [.init(listen: "127.0.0.1:\(self.forwardPort)", service: "echo")]
            client.exposures = [.init(name: "echo", target: target, remotePort: self.mappedPort)]
            client.extraLines = extra
            try self.deployment.configure(client)
        }
    }

    private func writeDropIn(_ unit: String, _ lines: [String]) throws {
        let folder = "/etc/systemd/system/\(unit).d"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        try writeFile("\(folder)/test.conf", lines.joined(separator: "\n") + "\n", mode: 0o644)
    }

    // MARK: systemd

    @discardableResult
    func systemctl(_ arguments: String...) async throws -> String {
        try await Command.output(of: ["/usr/bin/systemctl"] + arguments)
    }

    /// A property of a unit, as `systemctl show` prints it.
    func property(_ name: String, of unit: Unit) async throws -> String {
        try await Command.output(of: ["/usr/bin/systemctl", "show", "--property=\(name)", "--value", unit.name])
            .trimmingCharacters(in: .whitespacesAndNewlines)
    }

    func number(_ name: String, of unit: Unit) async throws -> Int { Int(try await self.property(name, of: unit)) ?? -1 }

    /// Waits until a property has a value.
    func expect(_ name: String, _ value: String, of unit: Unit, within limit: Duration = .seconds(20)) async throws {
        try await eventually("\(name)=\(value) of \(unit.name)", within: limit) {
            try await self.property(name, of: unit) == value
        }
    }

    /// Entries of the journal as JSON objects, by fields such as `MESSAGE_ID=…`.
    func journal(_ matches: String...) async throws -> [String] {
        try await Command.output(of: ["/usr/bin/journalctl", "--no-pager", "-o", "json"] + matches).split(separator: "\n").map(
            String.init)
    }

    /// Triggers a fault hook of a debug build.
    func inject(_ fault: String, _ unit: Unit) async throws {
        _ = try? await AdminAccess(socket: unit.socket).request("/v1/faults/\(fault)", method: "POST")
    }

    /// Socket activation: systemd holds the link port, and the first dial of the client starts the server.
    func activate() async throws {
        try self.writeDropIn("gotunnel-server.socket", ["[Socket]", "ListenStream=", "ListenStream=127.0.0.1:\(self.linkPort)"])
        try await self.systemctl("daemon-reload")
        try await self.systemctl("start", "gotunnel-server.socket")
        #expect(try await self.property("ActiveState", of: .server) == "inactive")
        try await self.systemctl("start", Unit.client.name)
        try await self.waitForTunnel()
    }

    // MARK: The tunnel

    func waitForTunnel(within limit: Duration = .seconds(20)) async throws {
        try await eventually("an echo through the forward and the mapped port", within: limit) {
            for port in [self.forwardPort, self.mappedPort] {
                let connection = try await TestConnection.connect(port: port)
                try await connection.write("here?")
                let answer = try await connection.readText(5, within: .seconds(2))
                try await connection.close()
                guard answer == "here?" else { return false }
            }
            return true
        }
    }

    /// A connection that has carried data in both directions.
    func open(port: Int) async throws -> TestConnection {
        let connection = try await TestConnection.connect(port: port)
        try await self.talk(on: connection)
        return connection
    }

    func talk(on connection: TestConnection) async throws {
        let word = "word \(Int.random(in: 100_000...999_999))"
        try await connection.write(word)
        #expect(try await connection.readText(word.utf8.count) == word)
    }
}
