/// The servers and clients of a deployment: where they run, how they are configured and where their files are.
///
/// A node's `id` names its process and its files. Its `name` is what its configuration says, which tests may duplicate or change.
package struct Topology: Sendable, Equatable {
    package enum Supervision: Sendable {
        /// Child processes, which are not restarted.
        case none
        /// One systemd unit per node, derived from the installed units.
        case generatedUnits
        /// The installed units as they are, with their default paths. Allows one server and one client.
        case installedUnits
    }

    package enum Role: String, Sendable { case server, client }

    package enum Engine: String, Sendable, CaseIterable { case embedded, etcd }

    package struct Service: Sendable, Equatable {
        package var name: String
        package var target: String
        /// More YAML lines of the service, unindented.
        package var extraLines: [String]

        package init(name: String, target: String, extraLines: [String] = []) {
            (self.name, self.target, self.extraLines) = (name, target, extraLines)
        }
    }

    package struct Forward: Sendable, Equatable {
        package var listen: String
        package var service: String

        package init(listen: String, service: String) { (self.listen, self.service) = (listen, service) }
    }

    package struct Exposure: Sendable, Equatable {
        package var name: String
        package var target: String
        /// 0 lets the leader choose.
        package var remotePort: Int

        package init(name: String, target: String, remotePort: Int = 0) {
            (self.name, self.target, self.remotePort) = (name, target, remotePort)
        }
    }

    package struct Token: Sendable, Equatable {
        package var id: String
        /// The name of a file in the directory.
        package var secret: String
        /// The client names that may use it; empty for any.
        package var clients: [String]

        package init(id: String, secret: String, clients: [String] = []) {
            (self.id, self.secret, self.clients) = (id, secret, clients)
        }
    }

    package struct Cluster: Sendable, Equatable {
        package var peers: [String]
        /// Nil leaves the key out.
        package var engine: Engine?
        /// The name of a file in the directory.
        package var secret: String
        /// More YAML lines of the section, unindented.
        package var extraLines: [String]

        package init(peers: [String], engine: Engine? = nil, secret: String = "secret", extraLines: [String] = []) {
            (self.peers, self.engine, self.secret, self.extraLines) = (peers, engine, secret, extraLines)
        }
    }

    package struct Server: Sendable, Equatable {
        package let id: String
        package var name: String
        package var host: TestHost
        package var port: Int
        /// A spare is not started with the others and is not an initial voter.
        package var isSpare = false
        package var tokens = [Token(id: "token", secret: "token")]
        package var services: [Service] = []
        package var cluster: Cluster?
        package var exposureBind: String?
        /// Ports and ranges, such as `20000-20999`.
        package var exposurePorts: [String] = []
        /// A TCP address for the admin API, in addition to the socket.
        package var adminAddress: String?
        /// More YAML lines of the section, unindented. A key given here replaces the generated one.
        package var extraLines: [String] = []

        package init(id: String, name: String? = nil, host: TestHost = .loopback, port: Int = 17_000) {
            (self.id, self.name, self.host, self.port) = (id, name ?? id, host, port)
        }

        /// Where it listens for links.
        package var address: String { "\(self.host.address):\(self.port)" }
    }

    package struct Client: Sendable, Equatable {
        package let id: String
        package var name: String
        package var host: TestHost
        /// The addresses that it dials.
        package var servers: [String]
        package var links: Int?
        /// The name of a file in the directory.
        package var token: String? = "token"
        package var forwards: [Forward] = []
        package var exposures: [Exposure] = []
        /// More YAML lines of the section, unindented. A key given here replaces the generated one.
        package var extraLines: [String] = []

        package init(id: String, name: String? = nil, host: TestHost = .loopback, servers: [String]) {
            (self.id, self.name, self.host, self.servers) = (id, name ?? id, host, servers)
        }
    }

    /// Holds secrets and logs; without systemd also configurations, state and sockets.
    package let directory: String
    package let supervision: Supervision
    /// A `LinkFault` refers to a host by its index here.
    package var hosts: [TestHost] = [.loopback]
    /// Between any two hosts. Needs namespaces.
    package var roundTrip = Duration.zero
    /// Gives each server a `SmallDisk` of this size as its state directory.
    package var stateDiskBytes: Int?
    package var logsJSON = false
    package var servers: [Server] = []
    package var clients: [Client] = []
    /// Set by `Deployment.startEtcd`, as are the URLs at which each server, by id, reaches it.
    package internal(set) var etcd: EtcdLayout?
    var etcdEndpoints: [String: [String]] = [:]

    /// An empty topology on 127.0.0.1.
    package init(directory: String, supervision: Supervision = .none) {
        self.directory = directory
        self.supervision = supervision
    }

    /// Servers `controller-N` and clients `worker-N`, each on its own host, with JSON logs. Several servers form a cluster, and
    /// every client knows every server. The hosts are in the order of the parameters.
    package init(
        servers: Int, spares: Int = 0, clients: Int, extraHosts: Int = 0, network: NetworkMode, directory: String,
        supervision: Supervision = .none
    ) {
        self.init(directory: directory, supervision: supervision)
        let hosts = TestHost.allocate(servers + spares + clients + extraHosts, network)
        let all = (0..<servers + spares).map { Server(id: "controller-\($0 + 1)", host: hosts[$0]) }
        let voters = all.prefix(servers).map(\.address)
        self.hosts = hosts
        self.logsJSON = true
        self.servers = all.enumerated().map { index, server in
            var server = server
            server.isSpare = index >= servers
            server.exposureBind = server.host.address
            if all.count > 1 { server.cluster = Cluster(peers: voters + (server.isSpare ? [server.address] : [])) }
            return server
        }
        self.clients = (0..<clients).map {
            Client(id: "worker-\($0 + 1)", host: hosts[all.count + $0], servers: all.map(\.address))
        }
    }

    // MARK: Nodes

    /// Servers first.
    package var ids: [String] { self.servers.map(\.id) + self.clients.map(\.id) }
    package var initialServers: [Server] { self.servers.filter { !$0.isSpare } }

    package func server(_ id: String) -> Server? { self.servers.first { $0.id == id } }
    package func client(_ id: String) -> Client? { self.clients.first { $0.id == id } }
    package func role(of id: String) -> Role? { self.server(id) != nil ? .server : self.client(id) != nil ? .client : nil }
    package func host(of id: String) -> TestHost? { self.server(id)?.host ?? self.client(id)?.host }
    package func hostIndex(of id: String) -> Int? { self.host(of: id).flatMap { self.hosts.firstIndex(of: $0) } }

    /// The names of the secret files that the configurations refer to.
    var secrets: Set<String> {
        let ofServers = self.servers.flatMap { $0.tokens.map(\.secret) } + self.servers.compactMap { $0.cluster?.secret }
        return Set(ofServers + self.clients.compactMap(\.token))
    }

    // MARK: Paths

    package func file(_ name: String) -> String { "\(self.directory)/\(name)" }
    package func logFile(_ id: String) -> String { self.file("\(id).log") }

    package func configurationFile(_ id: String) -> String {
        self.supervision == .none ? self.file("\(id).yaml") : "/etc/gotunnel/\(self.instance(id)).yaml"
    }

    package func stateDirectory(_ id: String) -> String {
        self.supervision == .none ? self.file("state-\(id)") : "/var/lib/gotunnel/\(self.instance(id))"
    }

    package func adminSocket(_ id: String) -> String {
        switch self.supervision {
        case .none: self.file("\(id).sock")
        case .generatedUnits: "/run/gotunnel-\(id)/admin.sock"
        case .installedUnits: "/run/gotunnel/\(self.instance(id)).sock"
        }
    }

    /// The name of a node's systemd unit.
    package func unit(_ id: String) -> String {
        "gotunnel-\(self.supervision == .generatedUnits ? "chaos-" : "")\(self.instance(id)).service"
    }

    /// The installed units name their files after the role.
    private func instance(_ id: String) -> String {
        self.supervision == .installedUnits ? self.role(of: id)?.rawValue ?? id : id
    }
}
