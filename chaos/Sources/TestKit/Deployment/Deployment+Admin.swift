import AdminClient
import AdminModel

/// Queries and waits through the admin API.
extension Deployment {
    package func admin(_ id: String, timeout: Duration = .seconds(2)) -> AdminClient {
        AdminClient(socket: self.topology.adminSocket(id), timeout: timeout)
    }

    /// Nil if it does not answer within a second.
    package func serverStatus(_ id: String) async -> ServerStatus? {
        guard case .server(let status)? = try? await self.admin(id, timeout: .seconds(1)).status() else { return nil }
        return status
    }

    /// Nil if it does not answer within a second.
    package func clientStatus(_ id: String) async -> ClientStatus? {
        guard case .client(let status)? = try? await self.admin(id, timeout: .seconds(1)).status() else { return nil }
        return status
    }

    /// The names of the servers to which a client has an active or a standby link.
    package func linkedServers(of client: String) async -> [String] {
        let links = await self.clientStatus(client)?.links ?? []
        return links.filter { $0.state == .active || $0.state == .standby }.compactMap(\.server)
    }

    /// The name of the server that gets a client's new streams.
    package func activeServer(of client: String) async -> String? {
        await self.clientStatus(client)?.links.first { $0.state == .active }?.server
    }

    /// Starts the initial servers and waits until they are ready and, in a cluster, agree on a leader.
    package func startServers() async throws {
        let servers = self.topology.initialServers
        for server in servers { try self.start(server.id) }
        for server in servers { try await self.waitUntilReady(server.id) }
        let peers = servers.filter { $0.cluster != nil }.map(\.id)
        if peers.count > 1 { try await self.waitForLeader(among: peers) }
    }

    /// Starts the clients and waits until they are ready and have their links.
    package func startClients() async throws {
        let topology = self.topology
        for client in topology.clients { try self.start(client.id) }
        for client in topology.clients {
            try await self.waitUntilReady(client.id)
            // A balancer is the proxy of several servers.
            let reachable = max(client.servers.count, self.proxies.values.count { client.servers.contains($0.address) })
            let count = min(client.links ?? 2, reachable, topology.initialServers.count)
            try await self.waitForLinks(of: client.id, count: count)
        }
    }

    /// Performs a live upgrade and waits until the new process is ready.
    package func upgrade(_ id: String) async throws {
        let admin = self.admin(id, timeout: .seconds(20))
        let before = try await admin.status().process.startedAt
        _ = try await admin.upgrade()
        // The old process answers until the new one takes over.
        try await self.poll("the upgraded process of \(id)", within: .seconds(30)) {
            try await self.admin(id).status().process.startedAt != before ? true : nil
        }
        try await self.waitUntilReady(id)
    }

    package func waitUntilReady(_ id: String, within timeout: Duration = .seconds(30)) async throws {
        try await self.poll("\(id) to be ready", within: timeout) {
            if let process = self.process(id), let end = process.end {
                throw TestError("it has exited (\(end)): \(process.logLines.last ?? "")")
            }
            return try await self.admin(id, timeout: .seconds(1)).raw("/readyz")
        }
    }

    /// Waits until these servers agree on a leader among them and see each other as alive. Returns the leader's name.
    @discardableResult
    package func waitForLeader(among ids: [String], within timeout: Duration = .seconds(30)) async throws -> String {
        let names = ids.compactMap { self.topology.server($0)?.name }
        return try await self.poll("\(ids.joined(separator: ", ")) to agree on a leader", within: timeout) {
            var statuses: [ServerStatus] = []
            for id in ids { if let status = await self.serverStatus(id) { statuses.append(status) } }
            return Agreement.leader(of: statuses, servers: names)
        }
    }

    package func waitForLinks(of client: String, count: Int, within timeout: Duration = .seconds(30)) async throws {
        try await self.poll("\(client) to have \(count) links", within: timeout) {
            await self.linkedServers(of: client).count >= count ? true : nil
        }
    }

    @discardableResult
    private func poll<Value>(_ what: String, within timeout: Duration, _ probe: () async throws -> Value?) async throws -> Value {
        try await eventually("\(what) (logs in \(self.topology.directory))", within: timeout, every: .milliseconds(50), probe)
    }
}
