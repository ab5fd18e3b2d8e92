import Foundation

/// A real etcd beside the servers. Its members are helpers with the ids `etcd-N`, so they are killed and started like any other.
extension Deployment {
    /// Starts etcd and waits for its quorum. Each server with a `cluster` section gets `cluster.etcd`, with a `FaultProxy` of its
    /// own for each member. Works on loopback only.
    package func startEtcd() async throws {
        let layout = try EtcdLayout(directory: self.topology.file("state-etcd"))
        for program in ["etcd", "etcdctl", "openssl"] where (try? Command.run(["sh", "-c", "command -v \(program)"])) == nil {
            throw TestError("\(program) is not on the PATH; run scripts/setup chaos", isUnsupported: true)
        }
        try FileManager.default.createDirectory(atPath: layout.directory, withIntermediateDirectories: true)
        for command in layout.certificateCommands { try await Command.output(of: command) }
        var endpoints: [String: [String]] = [:]
        for server in self.topology.servers.map(\.id) {
            for member in layout.members {
                let proxy = try await self.addEtcdProxy(of: server, to: member.clientPort)
                endpoints[server, default: []].append("https://\(proxy.address)")
            }
        }
        try self.update { ($0.etcd, $0.etcdEndpoints) = (layout, endpoints) }
        for member in layout.members {
            self.define(member.id, command: layout.command(member))
            try self.start(member.id)
        }
        try await self.waitForEtcd()
    }

    /// Runs etcdctl as the root user against the running members, or the one given, and returns its output.
    @discardableResult
    package func etcdctl(_ arguments: String..., on id: String? = nil) async throws -> String {
        let layout = try self.etcd
        let members = layout.members.filter { self.pid($0.id) != nil && (id == nil || $0.id == id) }
        guard !members.isEmpty else { throw TestError("\(id ?? "etcd") is not running") }
        return try await Command.output(of: layout.etcdctl(members) + arguments, environment: ["ETCDCTL_API": "3"])
    }

    /// Waits until every running member serves linearizable reads, which takes a quorum.
    package func waitForEtcd() async throws {
        let what = "etcd to be healthy (logs in \(self.topology.directory))"
        try await eventually(what, within: .seconds(60), every: .milliseconds(200)) {
            try await self.etcdctl("endpoint", "health")
        }
    }

    /// The id of the member that says that it leads; nil if none does.
    package func etcdLeader() async -> String? {
        for id in EtcdLayout.memberIDs {
            // The columns are endpoint, id, version, database size and "is leader".
            let columns = try? await self.etcdctl("endpoint", "status", on: id).split(separator: ", ")
            if columns?.dropFirst(4).first == "true" { return id }
        }
        return nil
    }

    /// Stops all traffic between one server and etcd, without a reset. What was sent meanwhile arrives after `reconnectToEtcd`.
    package func cutFromEtcd(_ server: String) async throws {
        for proxy in self.etcdProxies[server] ?? [] { try await proxy.pause() }
    }

    package func reconnectToEtcd(_ server: String) async throws {
        for proxy in self.etcdProxies[server] ?? [] { try await proxy.heal() }
    }

    /// Turns etcd's authentication on, and configures the servers with a user whose role covers only their prefix.
    package func limitEtcdUserToPrefix() async throws {
        let password = UUID().uuidString
        try writeFile(self.etcd.passwordFile, password + "\n")
        try await self.etcdctl("user", "add", "root", "--no-password")
        try await self.etcdctl("user", "grant-role", "root", "root")
        try await self.etcdctl("role", "add", "gotunnel")
        try await self.etcdctl("role", "grant-permission", "gotunnel", "--prefix", "readwrite", EtcdLayout.prefix)
        try await self.etcdctl("user", "add", "gotunnel:\(password)")
        try await self.etcdctl("user", "grant-role", "gotunnel", "gotunnel")
        try await self.etcdctl("auth", "enable")
        try self.update { $0.etcd?.user = "gotunnel" }
    }

    /// Replaces all members by new ones that start from a file of `etcdctl snapshot save`, as in a disaster recovery.
    package func restoreEtcd(from snapshot: String) async throws {
        let layout = try self.etcd
        for member in layout.members { await self.kill(member.id) }
        for member in layout.members {
            try FileManager.default.removeItem(atPath: layout.dataDirectory(member))
            try await Command.output(
                of: ["etcdctl", "snapshot", "restore", snapshot] + layout.bootstrapFlags(member),
                environment: ["ETCDCTL_API": "3"])
        }
        for member in layout.members { try self.start(member.id) }
        try await self.waitForEtcd()
    }

    private var etcd: EtcdLayout {
        get throws {
            guard let layout = self.topology.etcd else { throw TestError("this deployment has no etcd") }
            return layout
        }
    }
}
