import AdminModel
import Support
import TestKit
import Workloads

/// Access to the admin API of a cluster's members.
protocol StatusSource: Sendable {
    func status(of name: String) async throws -> DaemonStatus
    func exposures(on server: String) async throws -> [ExposureRow]
}

/// Polls every server and client and records `ClusterView`s. Each is polled separately, so that one which hangs delays no other.
final class ClusterMonitor: Sendable {
    private struct State {
        /// The last successful poll of each member, and when it started.
        var servers: [String: (at: Double, view: ClusterView.Server)] = [:]
        var clients: [String: (at: Double, view: ClusterView.Client)] = [:]
        var views: [ClusterView] = []
    }

    /// A response older than this many intervals is left out of a view.
    private static let maxAge = 3.5

    private let source: any StatusSource
    private let servers: [String]
    private let clients: [String]
    private let interval: Duration
    private let state = MutexBox(State())

    init(_ source: any StatusSource, servers: [String], clients: [String], interval: Duration) {
        self.source = source
        self.servers = servers
        self.clients = clients
        self.interval = interval
    }

    var views: [ClusterView] { self.state.with { $0.views } }
    var latest: ClusterView? { self.state.with { $0.views.last } }
    /// The last response of each member, however old.
    var lastResponses: ClusterView { self.state.with { self.view(of: $0, maxAge: .infinity) } }

    /// Polls until the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            for name in self.servers + self.clients {
                group.addTask { await repeatedly(pausing: self.interval) { _ = await self.poll(name) } }
            }
            await repeatedly(pausing: self.interval) { self.recordView() }
        }
    }

    /// Polls now, and updates `latest`.
    ///
    /// - Parameter servers: those that should be up; nil for all.
    func snapshot(of servers: [String]? = nil) async -> ClusterSnapshot {
        let names = (servers ?? self.servers) + self.clients
        let members = await withTaskGroup(of: (String, ClusterSnapshot.Member).self) { group in
            for name in names { group.addTask { (name, await self.poll(name)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        self.recordView()
        return ClusterSnapshot(
            servers: (servers ?? self.servers).compactMap { members[$0] }, clients: self.clients.compactMap { members[$0] })
    }

    /// Nil if `name` is no server or client, or does not respond.
    func process(of name: String) async -> ProcessStatus? {
        guard (self.servers + self.clients).contains(name) else { return nil }
        return try? await eventually("the status of \(name)") { try await self.source.status(of: name).process }
    }

    private func poll(_ name: String) async -> ClusterSnapshot.Member {
        let start = monotonicSeconds()
        var member = ClusterSnapshot.Member(name: name)
        do { member.status = try await self.source.status(of: name) } catch { member.failure = "\(error)" }
        switch member.status {
        case .server(let status)?:
            member.exposures = try? await self.source.exposures(on: name)
            let view = ClusterView.Server(status, member.exposures ?? [])
            self.state.with { $0.servers[name] = (start, view) }
        case .client(let status)?: self.state.with { $0.clients[name] = (start, ClusterView.Client(status)) }
        case nil: break
        }
        return member
    }

    private func recordView() {
        self.state.with { state in
            // Made under the lock, so that the views are in time order.
            state.views.append(self.view(of: state, maxAge: self.interval.inSeconds * Self.maxAge))
        }
    }

    private func view(of state: State, maxAge: Double) -> ClusterView {
        let now: Double = monotonicSeconds()
        let oldest: Double = now - maxAge
        return ClusterView(
            t: now, servers: self.servers.compactMap { state.servers[$0] }.filter { $0.at >= oldest }.map(\.view),
            clients: self.clients.compactMap { state.clients[$0] }.filter { $0.at >= oldest }.map(\.view))
    }
}

extension ClusterView.Server {
    fileprivate init(_ status: ServerStatus, _ exposures: [ExposureRow]) {
        var ports: [String: Int] = [:]
        var pending: [String: String] = [:]
        for row in exposures {
            ports["\(row.client)/\(row.name)"] = row.port
            if row.port == nil { pending["\(row.client)/\(row.name)"] = row.reason }
        }
        self.init(
            name: status.name, role: status.role.rawValue, term: status.term, leader: status.leader,
            alive: status.peers.filter { $0.state == .alive }.map(\.name).sorted(), clients: status.clients,
            streams: status.streams, ports: ports)
        self.pendingPorts = pending.isEmpty ? nil : pending
        self.etcdProblem = status.waiting.flatMap { $0.contains("etcd is unavailable") ? $0 : nil }
    }
}

extension ClusterView.Client {
    fileprivate init(_ status: ClientStatus) {
        self.init(
            name: status.name, linked: status.linkedServers.sorted(), active: status.links.first { $0.state == .active }?.server,
            streams: status.streams)
    }
}
