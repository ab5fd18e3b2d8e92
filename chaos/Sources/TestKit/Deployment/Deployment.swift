import Foundation
import NIOCore

/// Runs a `Topology` with the real programs, as child processes or systemd units, together with helper processes such as
/// backends and load generators. Nodes and helpers are addressed by id.
package final class Deployment: Sendable {
    private struct Child: Sendable {
        let process: ChildProcess
        var isExitExpected = false
    }

    private struct State: Sendable {
        var topology: Topology
        var helpers: [String: (command: [String], host: TestHost)] = [:]
        /// Every child ever started, oldest first.
        var children: [Child] = []
        var proxies: [String: FaultProxy] = [:]
        var etcdProxies: [String: [FaultProxy]] = [:]
    }

    /// Nil on loopback.
    package let network: Network?
    /// By server id; empty unless the topology has `stateDiskBytes`.
    package let disks: [String: SmallDisk]
    package let leftovers: Leftovers
    private let programs: String
    private let environment: [String: String]
    private let units = SystemdUnits()
    private let state: MutexBox<State>

    /// Creates the network, the disks, the configurations and the secrets that do not exist yet. Starts nothing.
    ///
    /// - Parameters:
    ///   - programs: the directory that holds `gotunnel-server`, `gotunnel-client` and `gotunnelctl`.
    ///   - environment: added to that of every node, except under the installed units.
    package init(_ topology: Topology, programs: String, environment: [String: String] = [:]) throws {
        try FileManager.default.createDirectory(atPath: topology.directory, withIntermediateDirectories: true)
        let leftovers = try Leftovers.begin()
        var network: Network?
        var disks: [String: SmallDisk] = [:]
        do {
            try TestError.markingUnsupported {
                if topology.hosts.contains(where: { $0.namespace != nil }) {
                    network = try Network(topology.hosts, roundTrip: topology.roundTrip, leftovers: leftovers)
                }
                guard let bytes = topology.stateDiskBytes else { return }
                for id in topology.servers.map(\.id) {
                    disks[id] = try SmallDisk(at: topology.stateDirectory(id), bytes: bytes, leftovers: leftovers)
                }
            }
        } catch {
            network?.remove()
            leftovers.end()
            throw error
        }
        (self.network, self.disks, self.leftovers) = (network, disks, leftovers)
        (self.programs, self.environment) = (programs, environment)
        self.state = MutexBox(State(topology: topology))
        do {
            try self.install(topology, replacing: nil)
        } catch {
            self.removeResources()
            throw error
        }
    }

    /// Runs `body` and shuts the deployment down afterwards.
    package func use<Result>(
        isolation: isolated (any Actor)? = #isolation, _ body: (Deployment) async throws -> Result
    ) async throws -> Result {
        do {
            let result = try await body(self)
            await self.shutDown()
            return result
        } catch {
            await self.shutDown()
            throw error
        }
    }

    /// Stops everything and removes the network and the disks, even in a cancelled task. The logs stay in the directory.
    package func shutDown() async {
        await Task {
            self.units.killAll()
            // The journal disappears with the sandbox.
            for id in self.topology.ids where self.isSupervised(id) {
                try? writeFile(self.topology.logFile(id), self.log(of: id))
            }
            await withDiscardingTaskGroup { group in
                for process in self.state.with({ $0.children.map(\.process) }) where process.isRunning {
                    self.expectExit(of: process.name)
                    group.addTask { await process.stop(gracePeriod: .seconds(1)) }
                }
            }
            for proxy in Array(self.proxies.values) + self.etcdProxies.values.joined() { await proxy.stop() }
            self.removeResources()
        }.value
    }

    private func removeResources() {
        for disk in self.disks.values { disk.remove() }
        // Each member preallocates 128 MB, which a report should not keep.
        if let etcd = self.topology.etcd { try? FileManager.default.removeItem(atPath: etcd.directory) }
        self.network?.remove()
        self.leftovers.end()
    }

    package func program(_ name: String) -> String { "\(self.programs)/\(name)" }

    // MARK: Configuration

    package var topology: Topology { self.state.with { $0.topology } }

    /// Changes or adds nodes and rewrites the configurations that differ. Reloading or starting them is up to the caller.
    package func update(_ change: (inout Topology) throws -> Void) throws {
        let old = self.topology
        var new = old
        try change(&new)
        try self.install(new, replacing: old)
        self.state.with { $0.topology = new }
    }

    /// Adds a server, or replaces the one with its id, and writes its configuration over any edits to the file.
    package func configure(_ server: Topology.Server) throws {
        try self.update { topology in
            let index = topology.servers.firstIndex { $0.id == server.id }
            if let index { topology.servers[index] = server } else { topology.servers.append(server) }
        }
        try Self.writeConfiguration(server.id, of: self.topology)
    }

    /// Adds a client, or replaces the one with its id, and writes its configuration over any edits to the file.
    package func configure(_ client: Topology.Client) throws {
        try self.update { topology in
            let index = topology.clients.firstIndex { $0.id == client.id }
            if let index { topology.clients[index] = client } else { topology.clients.append(client) }
        }
        try Self.writeConfiguration(client.id, of: self.topology)
    }

    private static func writeConfiguration(_ id: String, of topology: Topology) throws {
        guard let text = topology.configuration(id) else { throw TestError("there is no node \(id)") }
        // A unit runs as another user.
        try writeFile(topology.configurationFile(id), text, mode: topology.supervision == .none ? 0o600 : 0o644)
    }

    private func install(_ topology: Topology, replacing old: Topology?) throws {
        let usesSystemd = topology.supervision != .none
        for id in topology.ids where usesSystemd { try self.units.define(id, in: topology, environment: self.environment) }
        for secret in topology.secrets.subtracting(old?.secrets ?? []) {
            let file = topology.file(secret)
            if !FileManager.default.fileExists(atPath: file) {
                try Command.run([self.program("gotunnelctl"), "token", "new", "--output", file])
            }
            if usesSystemd { try SystemdUnits.install(secret: file, as: secret) }
        }
        for id in topology.ids where topology.configuration(id) != old?.configuration(id) {
            try Self.writeConfiguration(id, of: topology)
        }
    }

    /// By server id; empty before `insertProxies`.
    package var proxies: [String: FaultProxy] { self.state.with { $0.proxies } }

    /// Puts a `FaultProxy` in front of each server and has the clients dial that instead. Works on loopback only.
    package func insertProxies() async throws {
        var addresses: [String: String] = [:]
        for server in self.topology.servers {
            let proxy = try await FaultProxy.start(to: server.port, host: server.host.address)
            self.state.with { $0.proxies[server.id] = proxy }
            addresses[server.address] = proxy.address
        }
        try self.update { topology in
            for index in topology.clients.indices {
                topology.clients[index].servers = topology.clients[index].servers.map { addresses[$0] ?? $0 }
            }
        }
    }

    /// Puts one round-robin `FaultProxy` in front of all servers, which advertise it, and has the clients dial only that. It is
    /// the proxy of every server. Works on loopback only.
    @discardableResult
    package func insertBalancer() async throws -> FaultProxy {
        let servers = self.topology.initialServers
        let balancer = try await FaultProxy.start(
            balancing: servers.map { try SocketAddress(ipAddress: $0.host.address, port: $0.port) })
        self.state.with { state in for server in servers { state.proxies[server.id] = balancer } }
        try self.update { topology in
            for index in topology.clients.indices { topology.clients[index].servers = [balancer.address] }
        }
        try self.advertiseProxies()
        return balancer
    }

    /// Has each server advertise its proxy. Otherwise the clients would learn the direct addresses from the cluster.
    package func advertiseProxies() throws {
        try self.update { [proxies = self.proxies] topology in
            for (index, server) in topology.servers.enumerated() {
                topology.servers[index].extraLines += proxies[server.id].map { ["advertise: [\"\($0.address)\"]"] } ?? []
            }
        }
    }

    /// By server id, in the order of etcd's members; empty before `startEtcd`.
    package var etcdProxies: [String: [FaultProxy]] { self.state.with { $0.etcdProxies } }

    func addEtcdProxy(of server: String, to port: Int) async throws -> FaultProxy {
        let proxy = try await FaultProxy.start(to: port)
        self.state.with { $0.etcdProxies[server, default: []].append(proxy) }
        return proxy
    }

    // MARK: Processes

    /// Registers a helper, which is then started and stopped like a node. It is always a child process.
    package func define(_ id: String, command: [String], on host: TestHost = .loopback) {
        self.state.with { $0.helpers[id] = (command, host) }
    }

    /// Whether systemd runs it, and so restarts it after a crash.
    package func isSupervised(_ id: String) -> Bool { self.units.unit(id) != nil }

    /// Starts a node or a helper. Waits for readiness only under systemd.
    ///
    /// - Parameters:
    ///   - wrapper: a command that execs the program, such as `unshare --mount`. Not for units.
    ///   - environment: added for this process only. Not for units.
    package func start(_ id: String, wrapper: [String] = [], environment: [String: String] = [:]) throws {
        if self.isSupervised(id) { return try self.units.control("start", id) }
        let topology = self.topology
        var (launch, environment) = (self.state.with { $0.helpers[id] }, environment)
        if let role = topology.role(of: id), let host = topology.host(of: id) {
            launch = ([self.program("gotunnel-\(role.rawValue)"), "--config", topology.configurationFile(id)], host)
            environment.merge(self.environment) { own, _ in own }
        }
        guard let launch else { throw TestError("there is no node or helper \(id)") }
        let process = try ChildProcess.start(
            wrapper + launch.command, name: id, log: topology.logFile(id), on: launch.host, environment: environment)
        self.state.with { $0.children.append(Child(process: process)) }
    }

    /// The latest child process with this id, running or not; nil for a unit.
    package func process(_ id: String) -> ChildProcess? {
        self.state.with { $0.children.last { $0.process.name == id }?.process }
    }

    /// Nil if it is not running.
    package func pid(_ id: String) -> pid_t? {
        self.isSupervised(id) ? self.units.pid(id) : self.process(id).flatMap { $0.isRunning ? $0.pid : nil }
    }

    package func signal(_ id: String, _ number: Int32) {
        if let pid = self.units.pid(id) { Glibc.kill(pid, number) } else { self.process(id)?.signal(number) }
    }

    /// Sends SIGKILL and, for a child process, waits for the exit.
    package func kill(_ id: String) async {
        self.expectExit(of: id)
        self.signal(id, SIGKILL)
        await self.process(id)?.waitForEnd(within: .seconds(5))
    }

    /// Stops it gracefully and waits for the exit.
    package func stop(_ id: String) async throws {
        self.expectExit(of: id)
        if self.isSupervised(id) { return try self.units.control("stop", id) }
        self.signal(id, SIGTERM)
        // The units' TimeoutStopSec.
        _ = try await self.process(id)?.exit(within: .seconds(90))
    }

    /// Under systemd this is `systemctl restart`, which hands the connections over to the next process.
    package func restart(_ id: String) async throws {
        if self.isSupervised(id) {
            self.expectExit(of: id)
            try self.units.control("restart", id)
        } else {
            try await self.stop(id)
            try self.start(id)
        }
    }

    /// Marks the exit of the current process as caused by the test. One that has already exited stays unexpected.
    package func expectExit(of id: String) {
        if self.isSupervised(id) { return self.units.expectExit(of: id) }
        self.state.with { state in
            guard let index = state.children.lastIndex(where: { $0.process.name == id }) else { return }
            if state.children[index].process.isRunning { state.children[index].isExitExpected = true }
        }
    }

    /// Every process so far, oldest first.
    package func processRecords() -> [ProcessRecord] {
        let children = self.state.with { $0.children }.map { child in
            let (process, end) = (child.process, child.process.end)
            return ProcessRecord(
                name: process.name, pid: process.pid, started: process.startedAt, ended: end == nil ? nil : process.endedAt,
                end: end?.description, wasExpected: child.isExitExpected)
        }
        return (children + self.units.records()).sorted { $0.started < $1.started }
    }

    /// What all processes with this id have logged.
    package func log(of id: String) -> String {
        self.isSupervised(id) ? self.units.journal(of: id) : readFile(self.topology.logFile(id))
    }

    /// Simulates a lost disk. The node must not be running.
    package func eraseState(of id: String) {
        if let disk = self.disks[id] { return disk.empty() }
        try? FileManager.default.removeItem(atPath: self.topology.stateDirectory(id))
    }
}
