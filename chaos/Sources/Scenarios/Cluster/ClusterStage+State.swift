import AdminClient
import AdminModel
import Foundation
import TestKit

extension ClusterStage {
    func admin(_ server: Server, timeout: Duration = .seconds(2)) -> AdminClient {
        AdminClient(socket: server.socket, timeout: timeout)
    }

    /// Nil: it does not answer.
    func status(_ server: Server) async -> ServerStatus? {
        guard case .server(let status)? = try? await self.admin(server).status() else { return nil }
        return status
    }

    func clientStatus(_ client: Client) async -> ClientStatus? {
        let admin = AdminClient(socket: client.socket, timeout: .seconds(2))
        guard case .client(let status)? = try? await admin.status() else { return nil }
        return status
    }

    func linkedServers(of client: Client) async -> [String] {
        let links = await self.clientStatus(client)?.links ?? []
        return links.filter { $0.state == .active || $0.state == .standby }.compactMap(\.server)
    }

    func waitReady(_ server: Server) async throws {
        try await self.wait(for: "\(server.name) to be ready", within: .seconds(20)) {
            (try? await self.admin(server, timeout: .seconds(1)).raw("/readyz")) != nil
        }
    }

    /// Waits until these servers agree on one leader, one of them, and hold each other alive; gives the leader.
    @discardableResult
    func settle(_ servers: [Server], within limit: Duration = .seconds(30)) async throws -> Server {
        let leader = MutexBox<Server?>(nil)
        try await self.wait(for: "\(servers.map(\.name).joined(separator: ", ")) to agree on a leader", within: limit) {
            var statuses: [ServerStatus] = []
            for server in servers { if let status = await self.status(server) { statuses.append(status) } }
            guard let name = Agreement.leader(of: statuses, servers: servers.map(\.name)) else { return false }
            leader.with { $0 = servers.first { $0.name == name } }
            return true
        }
        guard let found = leader.with({ $0 }) else { throw TestError("no leader") }
        return found
    }

    /// The port that an exposure got, once every one of these servers knows it.
    func waitForPort(_ client: String, _ exposure: String, at servers: [Server], within limit: Duration) async throws -> Int {
        let port = MutexBox<Int?>(nil)
        try await self.wait(for: "a port for \(client)/\(exposure)", within: limit) {
            var ports: Set<Int?> = []
            for server in servers { ports.insert(await self.exposure(client, exposure, at: server)?.port) }
            guard ports.count == 1, let one = ports.first, let one else { return false }
            port.with { $0 = one }
            return true
        }
        return port.with { $0 } ?? 0
    }

    func exposure(_ client: String, _ exposure: String, at server: Server) async -> ExposureRow? {
        try? await self.admin(server).exposures().first { $0.client == client && $0.name == exposure }
    }

    func wait(for what: String, within limit: Duration, _ isDone: () async -> Bool) async throws {
        let end = ContinuousClock.now + limit
        while !(await isDone()) {
            guard ContinuousClock.now < end else { throw TestError("waited in vain for \(what); see \(self.plan.folder)") }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
