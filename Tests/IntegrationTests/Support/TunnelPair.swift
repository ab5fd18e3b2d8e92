import TestKit

/// The configuration of a `TunnelPair`.
struct TunnelSetup: Sendable {
    /// Target ports on 127.0.0.1 by service name. The client gets a forward for each.
    var services: [String: Int] = [:]
    /// Target ports on 127.0.0.1 by exposure name. Each gets a mapped port.
    var exposures: [String: Int] = [:]
    /// More lines of the `server` section, unindented.
    var server = ""
    /// More lines of the `client` section, unindented.
    var client = ""
    /// More lines of a service, such as `health: {type: tcp, interval: 100ms}`, by service name.
    var serviceLines: [String: String] = [:]
    /// A TCP address for the server's admin API.
    var adminAddress: String?
    /// Whether the client reaches the server through a `FaultProxy`.
    var hasProxy = false
}

/// A `Deployment` of one server and one client on 127.0.0.1, with the ids `server` and `client`.
struct TunnelPair: Sendable {
    static let clientName = "worker-1"
    static let serverName = "controller-1"

    let deployment: Deployment
    let folder: TemporaryFolder
    let setup: TunnelSetup
    let linkPort: Int
    private let forwardPorts: [String: Int]
    private let mappedPorts: [String: Int]

    /// Runs `body` with a new pair.
    ///
    /// - Parameter waits: start both and wait until forwards and exposures work. Otherwise nothing is started.
    static func with<Result>(
        _ setup: TunnelSetup = TunnelSetup(), waits: Bool = true, isolation: isolated (any Actor)? = #isolation,
        _ body: (TunnelPair) async throws -> Result
    ) async throws -> Result {
        try await Deployment.with { deployment, folder in
            let pair = TunnelPair(
                deployment: deployment, folder: folder, setup: setup, linkPort: try Ports.free(),
                forwardPorts: try setup.services.mapValues { _ in try Ports.free() },
                mappedPorts: try setup.exposures.mapValues { _ in try Ports.free() })
            try pair.writeServer(setup)
            if setup.hasProxy { try await deployment.insertProxies() }
            try pair.writeClient(setup)
            if waits {
                try await pair.startServer()
                try pair.startClient()
                try await pair.whenReady()
            }
            return try await body(pair)
        }
    }

    var proxy: FaultProxy? { self.deployment.proxies["server"] }
    var server: ChildProcess { get throws { try self.deployment.started("server") } }
    var client: ChildProcess { get throws { try self.deployment.started("client") } }
    var serverAdmin: AdminAccess { self.deployment.adminAccess("server") }
    var clientAdmin: AdminAccess { self.deployment.adminAccess("client") }
    var serverConfig: String { self.deployment.topology.configurationFile("server") }
    var clientConfig: String { self.deployment.topology.configurationFile("client") }

    /// The client's port for a service.
    func forward(_ service: String) throws -> Int {
        guard let port = self.forwardPorts[service] else { throw TestError("expected a forward to \(service)") }
        return port
    }

    /// The server's port for an exposure.
    func exposure(_ name: String) throws -> Int {
        guard let port = self.mappedPorts[name] else { throw TestError("expected an exposure \(name)") }
        return port
    }

    /// Rewrites the server's configuration, for a reload or a restart.
    func writeServer(_ setup: TunnelSetup) throws {
        var server = Topology.Server(id: "server", name: Self.serverName, port: self.linkPort)
        server.tokens = setup.server.contains("token") ? [] : [.init(id: "one", secret: "token", clients: [Self.clientName])]
        server.services = setup.services.sorted(by: <).map { name, port in
            .init(name: name, target: "127.0.0.1:\(port)", extraLines: setup.serviceLines[name]?.lines ?? [])
        }
        server.adminAddress = setup.adminAddress
        server.extraLines = setup.server.lines
        try self.deployment.configure(server)
    }

    /// Rewrites the client's configuration. Forwards and exposures keep their initial ports.
    func writeClient(_ setup: TunnelSetup) throws {
        let address = self.proxy?.address ?? "127.0.0.1:\(self.linkPort)"
        var client = Topology.Client(id: "client", name: Self.clientName, servers: [address])
        if setup.client.contains("certificate:") || setup.client.contains("token") { client.token = nil }
        client.forwards = setup.services.keys.sorted().compactMap { name in
            self.forwardPorts[name].map { .init(listen: "127.0.0.1:\($0)", service: name) }
        }
        client.exposures = setup.exposures.sorted(by: <).compactMap { name, port in
            self.mappedPorts[name].map { .init(name: name, target: "127.0.0.1:\(port)", remotePort: $0) }
        }
        client.extraLines = setup.client.lines
        try self.deployment.configure(client)
    }

    func startServer() async throws { try await self.deployment.startServers() }
    func startClient() throws { try self.deployment.start("client") }

    /// Waits until the client is ready, its forwards and exposures are healthy and the mapped ports listen.
    func whenReady(within timeout: Duration = .seconds(20)) async throws {
        try await eventually("the client to be ready", within: timeout) {
            if let end = try self.client.end { throw TestError("the client has exited: \(end)") }
            let status = try await self.clientAdmin.status()
            let rows = status["forwards"].items + status["exposures"].items
            guard status["ready"].bool == true, rows.allSatisfy({ $0["healthy"].bool == true }) else {
                throw TestError("its status is \(status)")
            }
            for port in self.mappedPorts.values where !Ports.isListening(port) {
                throw TestError("nothing listens on the mapped port \(port)")
            }
            return true
        }
    }
}
