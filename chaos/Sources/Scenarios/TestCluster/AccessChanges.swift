import AdminClient
import AdminModel
import Foundation
import Identity
import Support
import TestKit

/// The fault `change_access`: takes access away by the settings, by a revocation and by a rotation of the cluster secret, while
/// other faults go on. After each change it asks every server whether it knows of it, and throws if one that does still lets the
/// forbidden thing happen.
struct AccessChanges {
    private let deployment: Deployment
    private let servers: [String]
    private let host: TestHost
    /// The probe's mapped port.
    private let port = MutexBox(0)

    private static let probe = "probe"
    /// For a change to be made or undone, which may have to outlast other faults.
    private static let timeout = Duration.seconds(90)
    /// How long the servers are watched after a change.
    private static let observation = Duration.seconds(4)
    /// A server shows a change a moment before its event loops have acted on it.
    private static let grace = Duration.milliseconds(500)

    /// - Parameter client: the probe worker runs on its host.
    init(_ deployment: Deployment, servers: [String], beside client: String) {
        (self.deployment, self.servers) = (deployment, servers)
        self.host = deployment.topology.host(of: client) ?? .loopback
    }

    func run() async throws {
        try await self.startProbe()
        do {
            let revision = try await self.applySettings(
                "clients: {\(Self.probe): {exposures: []}, \"*\": {}}\n", through: self.servers)
            try await self.expectProbeUnreachable("the settings") { try await $0.settings().revision >= revision }
            _ = try await self.applySettings("", through: self.servers)
            try await self.awaitProbe()
            // It exits when every server refuses it.
            self.deployment.expectExit(of: Self.probe)
            try await self.onAny(of: self.servers, "revoke the probe") { admin in
                do { _ = try await admin.revoke(Self.probe) } catch let error as AdminClientError where error.status == 404 {}
            }
            try await self.expectProbeUnreachable("the revocation") { try await $0.enrolment().workers.isEmpty }
        } catch {
            await self.deployment.kill(Self.probe)
            throw error
        }
        await self.deployment.kill(Self.probe)
        try await self.lockOutAndReadmit()
    }

    // MARK: The probe worker

    /// An enrolled worker with one link, so that the other servers relay to it. It exposes its own admin socket.
    private func startProbe() async throws {
        var rng = SystemRandomNumberGenerator()
        let (token, topology) = (Token.generate(using: &rng), self.deployment.topology)
        let key = AuthenticationKey(token, for: .clientToken)
        let backup = EnrolmentBackup(workers: [.init(name: Self.probe, token: token.id, key: Data(key.reveal()), since: .now())])
        try await self.onAny(of: self.servers, "enrol the probe") { _ = try await $0.importEnrolment(backup) }
        let (file, socket) = (topology.file("probe.yaml"), topology.file("probe.sock"))
        let addresses = self.servers.compactMap { topology.server($0)?.address }
        try writeFile(
            file,
            """
            client:
              name: \(Self.probe)
              token: \(token.reveal())
              server_addrs: \(addresses)
              links: 1
              state_dir: \(topology.file("state-probe"))
              admin: {socket: \(socket)}
              exposures: [{name: admin, target: "unix:\(socket)", remote_port: 0}]

            """)
        // Its refusal is logged as an error, which here is the expected outcome.
        let command = "exec \"$0\" --config \"$1\" 2>\"$1.log\""
        self.deployment.define(
            Self.probe, command: ["sh", "-c", command, self.deployment.program("gotunnel-client"), file], on: self.host)
        try self.deployment.start(Self.probe)
        try await self.awaitProbe()
    }

    /// Shows that the check can fail: a majority of the servers leads to the probe.
    private func awaitProbe() async throws {
        try await eventually("the servers to reach the probe", within: Self.timeout, every: .milliseconds(200)) {
            let rows = try await self.deployment.admin(self.servers.randomElement() ?? "").exposures()
            guard let port = rows.first(where: { $0.client == Self.probe })?.port else { return false }
            self.port.with { $0 = Int(port) }
            var count = 0
            for server in self.servers where try await self.reachesProbe(through: server) { count += 1 }
            return count * 2 > self.servers.count
        }
    }

    private func reachesProbe(through id: String) async throws -> Bool {
        guard let server = self.deployment.topology.server(id) else { return false }
        let url = "http://\(server.exposureBind ?? "127.0.0.1"):\(self.port.with { $0 })/healthz"
        return try await Command.result(of: server.host.command(["curl", "--silent", "--noproxy", "*", "--max-time", "1", url]))
            .output == "ok\n"
    }

    private func expectProbeUnreachable(_ change: String, knows: (AdminClient) async throws -> Bool) async throws {
        var (checked, deadline) = (Set<String>(), ContinuousClock.now + Self.observation)
        while ContinuousClock.now < deadline || checked.isEmpty {
            var informed: [String] = []
            for server in self.servers where (try? await knows(self.deployment.admin(server))) == true { informed.append(server) }
            try await Task.sleep(for: Self.grace)
            for server in informed where try await self.reachesProbe(through: server) {
                throw TestError("\(server) knows of \(change), and still relays to the probe")
            }
            if checked.isEmpty { deadline = ContinuousClock.now + Self.observation }
            checked.formUnion(informed)
        }
    }

    // MARK: Membership

    private func lockOutAndReadmit() async throws {
        guard let removed = self.servers.last else { return }
        let (rest, topology) = (Array(self.servers.dropLast()), self.deployment.topology)
        try await self.onAny(of: rest, "remove \(removed)") { _ = try await $0.administer(.remove(voter: removed)) }
        let rotator = try await self.onAny(of: rest, "rotate the secret") { _ = try await $0.rotateSecret(force: true) }
        let revision = try await self.applySettings("# \(removed) must not learn of this.\n", through: rest)
        try await Task.sleep(for: Self.observation)
        if let learned = try? await self.deployment.admin(removed).settings().revision, learned >= revision {
            throw TestError("\(removed) was locked out, and still receives the cluster's changes")
        }
        // As the manual says for a server that was set up by hand.
        let file = "/cluster-secrets.json"
        try writeFile(topology.stateDirectory(removed) + file, readFile(topology.stateDirectory(rotator) + file))
        try await self.onAny(of: [removed], "reload \(removed)") { _ = try await $0.reload() }
        try await self.onAny(of: rest, "add \(removed)") { _ = try await $0.administer(.add(voter: removed)) }
    }

    // MARK: Commands

    /// Returns the revision.
    private func applySettings(_ text: String, through servers: [String]) async throws -> UInt64 {
        var revision: UInt64 = 0
        try await self.onAny(of: servers, "apply the settings") { admin in
            revision = try await admin.settings().revision + 1
            _ = try await admin.apply(SettingsDocument(revision: revision - 1, text: text))
        }
        return revision
    }

    /// Repeats a command on one server after the other, as an operator would, and returns the one on which it succeeded.
    @discardableResult
    private func onAny(of servers: [String], _ what: String, _ command: (AdminClient) async throws -> Void) async throws -> String
    {
        var turn = 0
        return try await eventually("a server to \(what)", within: Self.timeout, every: .milliseconds(300)) { () -> String? in
            let server = servers[turn % servers.count]
            turn += 1
            try await command(self.deployment.admin(server, timeout: .seconds(20)))
            return server
        }
    }
}
