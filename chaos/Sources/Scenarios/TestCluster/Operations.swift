import Glibc
import TestKit

/// The multi-step procedures of an operator, on a test cluster.
final class Operations: Sendable {
    private let deployment: Deployment
    private let members: MutexBox<[String]>
    private let rotations = MutexBox(0)

    init(_ deployment: Deployment) {
        self.deployment = deployment
        self.members = MutexBox(deployment.topology.initialServers.map(\.id))
    }

    /// The servers that should be up: the initial ones and their replacements.
    var servers: [String] { self.members.with { $0 } }

    /// Sends a client's new streams to its standby server.
    func move(_ client: String) async throws {
        guard let links = await self.deployment.clientStatus(client)?.links,
            let active = links.first(where: { $0.state == .active })?.server,
            let standby = links.first(where: { $0.state == .standby })?.server
        else { throw FaultError.skipped("\(client) has no standby link") }
        _ = try await self.deployment.admin(active, timeout: .seconds(5)).move(client: client, to: standby)
    }

    /// Kills a voter for good and adds a spare server in its place.
    func replaceVoter(_ name: String) async throws {
        guard let spare = self.deployment.topology.servers.first(where: { $0.isSpare && self.deployment.pid($0.id) == nil })
        else {
            throw TestError("there is no spare server left to replace \(name)")
        }
        self.members.with { $0.removeAll { $0 == name } }
        await self.deployment.kill(name)
        guard let survivor = self.servers.first else { throw TestError("no server is left") }
        let admin = self.deployment.admin(survivor, timeout: .seconds(30))
        _ = try await admin.administer(.remove(voter: name))
        try self.deployment.start(spare.apiserver)
        try self.deployment.start(spare.id)
        try await self.deployment.waitUntilReady(spare.id)
        // The leader refuses until gossip has introduced the new server.
        try await eventually("\(spare.id) to become a voter", within: .seconds(30), every: .milliseconds(500)) {
            _ = try await admin.administer(.add(voter: spare.id))
            return true
        }
        self.members.with { $0.append(spare.id) }
    }

    /// Replaces the token without breaking a link: servers accept both, clients switch, servers drop the old one.
    func rotateToken() async throws {
        let number = self.rotations.with { count in
            count += 1
            return count
        }
        let clients: [String] = self.deployment.topology.servers.first?.tokens.first?.clients ?? []
        let new = Topology.Token(id: "token-\(number)", secret: "token-\(number)", clients: clients)
        try self.reloadServers { $0.append(new) }
        try await Task.sleep(for: .seconds(1))
        for (index, client) in self.deployment.topology.clients.enumerated() {
            try self.deployment.update { $0.clients[index].token = new.secret }
            // The upgraded process reads the new token and keeps the connections.
            try await self.deployment.upgrade(client.id)
        }
        try self.reloadServers { $0 = [new] }
    }

    private func reloadServers(_ change: (inout [Topology.Token]) -> Void) throws {
        try self.deployment.update { topology in for index in topology.servers.indices { change(&topology.servers[index].tokens) }
        }
        for server in self.deployment.topology.servers { self.deployment.signal(server.id, SIGHUP) }
    }
}
