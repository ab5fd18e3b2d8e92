import TestKit
import Testing

extension Integration {
    /// The cluster engines, with a real three-member etcd over mutual TLS. The suite `engines` of `scripts/test`.
    @Suite(.enabled(if: (try? Programs.installed("etcd")) != nil, "etcd is not installed")) enum Engines {}
}

/// A fencing token, as the servers log it.
struct FencingToken: Comparable, Sendable {
    let term: UInt64
    let sequence: UInt64

    static func < (left: Self, right: Self) -> Bool { (left.term, left.sequence) < (right.term, right.sequence) }
}

/// Dynamic ports by `CLIENT/EXPOSURE`.
typealias Assignments = [String: Int]

extension GroupSetup {
    /// A cluster whose client has a fixed and a dynamic port, with room for the workers `a`, `b` and `c`.
    init(engine: Topology.Engine, servers: Int = 3) {
        self.init(
            servers: servers, hasExposure: true, hasPicked: true, isCluster: true, engine: engine, pickablePorts: 24,
            otherClients: ["a", "b", "c"])
    }
}

extension ServerGroup {
    /// Generous: an etcd lease may have to expire first.
    static let engineTimeout = Duration.seconds(60)

    /// Starts or reloads a client that knows only `server`. Its dynamic ports `p1`, `p2` … lead to that server's backend.
    func runWorker(_ name: String, at server: GroupServer, ports: Int) async throws {
        var client = Topology.Client(id: name, servers: [server.address])
        client.links = 1
        client.exposures = (0..<ports).map { .init(name: "p\($0 + 1)", target: "127.0.0.1:\(server.backend.port)") }
        try self.deployment.configure(client)
        guard self.deployment.pid(name) != nil else { return try self.deployment.start(name) }
        _ = try await self.deployment.admin(name, timeout: .seconds(20)).reload()
    }

    /// Waits until the servers list the same `count` dynamic ports, and checks that no port is given twice.
    @discardableResult
    func assignments(_ count: Int, at servers: [GroupServer]? = nil) async throws -> Assignments {
        let servers = servers ?? self.servers
        let agreed = try await eventually(
            "\(count) dynamic ports at \(servers.map(\.name))", within: Self.engineTimeout, every: .milliseconds(100)
        ) {
            var lists: Set<Assignments> = []
            for server in servers {
                let rows = try await self.deployment.admin(server.name).exposures().filter { $0.name != "web" }
                lists.insert(rows.reduce(into: [:]) { $0["\($1.client)/\($1.name)"] = $1.port })
            }
            guard lists.count == 1, lists.first?.count == count else { throw TestError("they list \(lists)") }
            return lists.first
        }
        #expect(Set(agreed.values).count == count && !agreed.values.contains(self.mapped), "a port is given twice: \(agreed)")
        return agreed
    }

    /// Waits until each port, at each server, leads to the backend of the client that it is assigned to.
    func expectTraffic(through assignments: Assignments, at servers: [GroupServer]? = nil) async throws {
        for (exposure, port) in assignments {
            let client = self.deployment.topology.clients.first { exposure.hasPrefix("\($0.name)/") }
            let target = client?.exposures.first?.target
            let expected = self.servers.first { target == "127.0.0.1:\($0.backend.port)" }?.number ?? self.exposed.number
            for server in servers ?? self.servers {
                let number = try await eventually("\(exposure) to answer at \(server.name)", within: Self.engineTimeout) {
                    try await NamedBackend.ask(host: server.bind, port: port)
                }
                #expect(number == expected, "port \(port) of \(server.name) does not lead to \(exposure)")
            }
        }
    }

    /// The token with which an exposure first got its port.
    func fencingToken(of exposure: String) async throws -> FencingToken {
        try await eventually("a server to log the token of \(exposure)") {
            let lines = self.servers.flatMap { self.deployment.log(of: $0.name).lines }
            return lines.compactMap { line -> FencingToken? in
                guard let match = line.firstMatch(of: /client=(\S+) exposure=(\S+) .*token=(\d+)\.(\d+)/),
                    "\(match.1)/\(match.2)" == exposure, let term = UInt64(match.3), let sequence = UInt64(match.4)
                else { return nil }
                return FencingToken(term: term, sequence: sequence)
            }.min()
        }
    }

    /// Kills the leader, waits for its successor, and starts it again.
    @discardableResult
    func failOver() async throws -> ClusterAgreement {
        let old = try await self.agreement(within: Self.engineTimeout)
        try await old.leader.kill()
        let new = try await self.agreement(of: self.others(than: old.leader), least: old.term + 1, within: Self.engineTimeout)
        try await self.start([old.leader])
        return try await self.agreement(least: new.term, within: Self.engineTimeout)
    }

    /// Kills all servers at once and starts them again.
    func crashAndRestartServers() async throws {
        for server in self.servers { try await server.kill() }
        try await self.start(self.servers)
    }
}

extension Assignments {
    func includes(_ earlier: Assignments) -> Bool { earlier.allSatisfy { self[$0.key] == $0.value } }
}
