import TestKit
import Testing

/// The configuration of a `ServerGroup`.
struct GroupSetup: Sendable {
    var servers = 3
    /// More lines of every `server` section, unindented.
    var server = ""
    /// More lines of the `client` section, unindented.
    var client = ""
    /// More lines of the service `who`.
    var service = "health: {type: tcp, interval: 100ms}"
    /// Whether the client reaches each server through a `FaultProxy`.
    var hasProxies = false
    /// Whether the servers share one port on 127.0.0.1, 127.0.0.2 and so on. Otherwise each has its own port on 127.0.0.1.
    var hasOnePort = false
    /// Whether the client has the exposure `web`, on a fixed mapped port.
    var hasExposure = false
    /// Whether the client has the exposure `picked`, on a port that the leader chooses.
    var hasPicked = false
    /// More exposures of the client.
    var exposures: [Topology.Exposure] = []
    /// Whether the servers are peers of each other.
    var isCluster = false
    /// `cluster.engine`; nil leaves the key out.
    var engine: Topology.Engine?
    /// Whether an etcd is started and configured even though the engine is another.
    var hasEtcd = false
    /// How many ports a leader may choose from.
    var pickablePorts = 4
    /// The names of further clients that may use the token.
    var otherClients: [String] = []
    /// How many servers, from the first, bootstrap the cluster; nil for all. The others list those and themselves as peers.
    var initialVoters: Int?
    /// More lines of every `cluster` section, unindented.
    var cluster = ""
    /// Whether each server advertises its address to clients.
    var advertises = false
    /// The numbers of the servers in the client's configuration; nil for all.
    var listed: [Int]?
    /// How many links the client must have before the test begins.
    var links = 2
    /// Whether the client hedges opens. On a busy machine a hedge changes the active server at any time. Only debug programs
    /// can turn it off.
    var isHedging = true
}

/// A `Deployment` of several servers and one client, with the id `client`, on loopback.
struct ServerGroup: Sendable {
    static let clientName = "worker-1"

    let deployment: Deployment
    let folder: TemporaryFolder
    let setup: GroupSetup
    let servers: [GroupServer]
    /// The client's port for the service `who`.
    let forward: Int
    /// The mapped port of the exposure `web`.
    let mapped: Int
    /// The ports that a leader may choose from, in its order.
    let pickable: [Int]
    /// The target of the client's exposures; its number is 0.
    let exposed: NamedBackend

    /// Runs `body` with a new group.
    ///
    /// - Parameter waits: start everything and wait until the client has its links. Otherwise nothing is started.
    static func with<Result>(
        _ setup: GroupSetup = GroupSetup(), waits: Bool = true, isolation: isolated (any Actor)? = #isolation,
        _ body: (ServerGroup) async throws -> Result
    ) async throws -> Result {
        try await Deployment.with { deployment, folder in
            let group = try await ServerGroup(setup, deployment, folder)
            do {
                if waits { try await group.startAll() }
                let result = try await body(group)
                await group.stopBackends()
                return result
            } catch {
                await group.stopBackends()
                throw error
            }
        }
    }

    private init(_ setup: GroupSetup, _ deployment: Deployment, _ folder: TemporaryFolder) async throws {
        (self.setup, self.deployment, self.folder) = (setup, deployment, folder)
        (self.forward, self.mapped) = try (Ports.free(), Ports.free())
        self.pickable = try (0..<setup.pickablePorts).map { _ in try Ports.free() }
        self.exposed = try await NamedBackend.start(0)
        let port = setup.hasOnePort ? try Ports.free() : nil
        var servers: [GroupServer] = []
        for number in 1...setup.servers { servers.append(try await GroupServer(number, sharedPort: port, in: deployment)) }
        self.servers = servers
        // The proxies come first, because the configurations name their addresses.
        for server in servers { try deployment.configure(server.node) }
        if setup.hasProxies { try await deployment.insertProxies() }
        if setup.hasEtcd || setup.engine == .etcd { try await deployment.startEtcd() }
        for server in servers {
            try folder.write(server.tokenFile, folder.read("token"))
            try folder.write(server.secretFile, GroupServer.secret)
            try self.write(server)
        }
        try self.writeClient(setup)
    }

    // MARK: Configuration

    /// Rewrites a server's configuration from the setup, modified by `change`.
    func write(_ server: GroupServer, _ change: (inout Topology.Server) -> Void = { _ in }) throws {
        let setup = self.setup
        let advertised = "\"\(server.address)\""
        var node = server.node
        node.exposureBind = server.bind
        node.exposurePorts = setup.hasPicked ? (self.pickable + [self.mapped]).map { "\($0)" } : []
        node.tokens = [.init(id: "one", secret: server.tokenFile, clients: [Self.clientName] + setup.otherClients)]
        node.services = [.init(name: "who", target: "127.0.0.1:\(server.backend.port)", extraLines: setup.service.lines)]
        node.extraLines = (setup.advertises ? ["advertise: [\(advertised)]"] : []) + setup.server.lines
        if setup.isCluster {
            let peers = self.servers.filter { $0.number <= setup.initialVoters ?? setup.servers || $0 === server }
            node.cluster = .init(
                peers: peers.map(\.address), engine: setup.engine, secret: server.secretFile,
                extraLines: ["advertise: \(advertised)"] + setup.cluster.lines)
        }
        change(&node)
        try self.deployment.configure(node)
    }

    /// Rewrites the client's configuration.
    func writeClient(_ setup: GroupSetup) throws {
        let listed = self.servers.filter { setup.listed?.contains($0.number) ?? true }
        let target = "127.0.0.1:\(self.exposed.port)"
        var client = Topology.Client(id: "client", name: Self.clientName, servers: listed.map(\.address))
        client.forwards = [.init(listen: "127.0.0.1:\(self.forward)", service: "who")]
        if setup.hasExposure { client.exposures.append(.init(name: "web", target: target, remotePort: self.mapped)) }
        if setup.hasPicked { client.exposures.append(.init(name: "picked", target: target)) }
        client.exposures += setup.exposures
        client.extraLines = setup.client.lines
        try self.deployment.configure(client)
    }

    // MARK: Processes

    var client: ChildProcess { get throws { try self.deployment.started("client") } }
    var clientAdmin: AdminAccess { self.deployment.adminAccess("client") }

    private func startAll() async throws {
        try await self.start(self.servers)
        try self.startClient()
        try await self.whenReady()
        // After a slow start the client may have one link too many, which it keeps for a minute.
        try await eventually("no surplus link", within: .seconds(90)) { try await self.linked().count <= self.setup.links }
    }

    private func stopBackends() async {
        for backend in self.servers.map(\.backend) + [self.exposed] { await backend.stop() }
    }

    /// Starts servers concurrently and waits until each is ready.
    func start(_ servers: [GroupServer]) async throws {
        for server in servers { try self.deployment.start(server.name) }
        for server in servers { try await server.whenReady() }
    }

    func startClient() throws {
        try self.deployment.start("client", environment: self.setup.isHedging ? [:] : ["GOTUNNEL_FAULT": "hedging-off"])
    }

    /// Kills the client and starts it again with the same state directory.
    func restartClient() async throws {
        try await self.client.kill()
        try self.startClient()
    }

    /// Waits until the client has at least the setup's number of links and its forward is healthy.
    func whenReady(within timeout: Duration = .seconds(20)) async throws {
        try await eventually("the client to have \(self.setup.links) links", within: timeout) {
            if let end = try self.client.end { throw TestError("the client has exited: \(end)") }
            let status = try await self.clientAdmin.status()
            let up = status["links"].items.filter { $0["state"].text != "down" }
            guard up.count >= self.setup.links, status["forwards"][0]["healthy"].bool == true else {
                throw TestError("its status is \(status["links"]), \(status["forwards"])")
            }
            return true
        }
    }

    // MARK: The client's view

    /// The status of the client's link to a server; null if there is none.
    func link(to server: GroupServer) async throws -> JSON {
        try await self.clientAdmin.status()["links"].items.first { $0["server"].text == server.name } ?? .null
    }

    /// The servers that the client has a link to.
    func linked() async throws -> [GroupServer] {
        let up = try await self.clientAdmin.status()["links"].items.filter { $0["state"].text != "down" }
        return self.servers.filter { server in up.contains { $0["server"].text == server.name } }
    }

    /// The server that new streams go to.
    func active() async throws -> GroupServer {
        try await eventually("one active link") {
            let active = try await self.clientAdmin.status()["links"].items.filter { $0["state"].text == "active" }
            guard active.count == 1 else { throw TestError("active: \(active)") }
            return self.servers.first { $0.name == active[0]["server"].text }
        }
    }

    /// The standby, if the client has two links.
    func standby() async throws -> GroupServer {
        let active = try await self.active()
        guard let other = try await self.linked().first(where: { $0 !== active }) else {
            throw TestError("expected a second link")
        }
        return other
    }

    /// The unlinked server, once two of three are linked. After a slow handshake the client has dialled all three, and it retires
    /// the surplus link only after a minute.
    func third() async throws -> GroupServer {
        try await eventually("two of three servers to be linked", within: .seconds(90)) {
            let linked = try await self.linked()
            guard linked.count == 2 else { throw TestError("linked: \(linked.map(\.name))") }
            return self.servers.first { server in !linked.contains { $0 === server } }
        }
    }

    func roles() async throws -> (active: GroupServer, standby: GroupServer, third: GroupServer) {
        let third = try await self.third()
        return (try await self.active(), try await self.standby(), third)
    }

    /// Waits until exactly these servers have a link.
    func whenLinked(to wanted: [GroupServer], within limit: Duration = .seconds(20)) async throws {
        let names = wanted.map(\.name).sorted()
        try await eventually("links to \(names)", within: limit) {
            let linked = try await self.linked().map(\.name)
            if linked != names { throw TestError("there are links to \(linked)") }
            return true
        }
    }

    /// Makes a server the active one with `gotunnelctl move` and waits for the effect, or for a hedge that may undo it.
    func move(to server: GroupServer) async throws {
        guard let asked = try await self.linked().first else { throw TestError("expected a link") }
        let hedges = try await self.hedgedOpens()
        let result = try await asked.admin.ctl("move", Self.clientName, server.name)
        guard result.end == .exit(0) else { throw TestError("expected gotunnelctl move to succeed, got \(result)") }
        try await eventually("\(server.name) to be active", within: .seconds(20)) {
            let link = try await self.link(to: server)
            if link["state"].text == "active" { return true }
            guard link["state"].text == "standby", try await self.hedgedOpens() > hedges else {
                throw TestError("its link is \(link)")
            }
            return true
        }
    }

    /// The server whose backend answers a new connection to the forward.
    func whoAnswers() async throws -> GroupServer {
        let number = try await NamedBackend.ask(port: self.forward)
        guard let server = self.servers.first(where: { $0.number == number }) else { throw TestError("no server \(number)") }
        return server
    }

    /// Whether an open was hedged because a server was busy, which makes the active server unpredictable. The caller then skips
    /// a check, so the run reports a known issue. A release build cannot turn hedging off.
    func hasHedged(at location: SourceLocation = #_sourceLocation) async throws -> Bool {
        guard try await self.hedgedOpens() > 0 else { return false }
        withKnownIssue("a check is skipped", sourceLocation: location) {
            Issue.record("an open was hedged", sourceLocation: location)
        }
        return true
    }

    private func hedgedOpens() async throws -> Double {
        try await self.clientAdmin.requiredMetric("gotunnel_hedged_opens_total{stage=\"accept\"}")
    }

    /// Opens streams to a server's backend, moving the client back to that server if necessary.
    func streams(_ count: Int, at server: GroupServer) async throws -> [CountedStream] {
        var found: [CountedStream] = []
        for _ in 0..<50 where found.count < count {
            let stream = try await CountedStream.open(port: self.forward)
            if stream.number == server.number {
                found.append(stream)
            } else {
                _ = try await stream.finish()
                try await self.move(to: server)
            }
        }
        guard found.count == count else { throw TestError("expected \(count) streams at \(server.name)") }
        return found
    }

    /// Whether a server's mapped port reaches the client's exposure.
    func isMapped(at server: GroupServer) async throws -> Bool {
        try await NamedBackend.ask(host: server.bind, port: self.mapped) == 0
    }
}
