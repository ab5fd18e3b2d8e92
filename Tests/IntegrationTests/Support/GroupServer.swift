import TestKit

/// One server of a `ServerGroup`, with a backend that answers with the server's number.
final class GroupServer: Sendable {
    /// The cluster secret.
    static let secret = String(repeating: "0f1e2d3c", count: 8)

    /// From 1.
    let number: Int
    /// Its id, name and listening address.
    let node: Topology.Server
    let backend: NamedBackend
    private let deployment: Deployment

    /// - Parameter sharedPort: the link port, if all servers use the same one on addresses of their own.
    init(_ number: Int, sharedPort: Int?, in deployment: Deployment) async throws {
        let host = sharedPort == nil ? TestHost.loopback : TestHost(address: "127.0.0.\(number)")
        self.number = number
        self.node = Topology.Server(id: "server-\(number)", host: host, port: try sharedPort ?? Ports.free())
        self.backend = try await NamedBackend.start(number)
        self.deployment = deployment
    }

    var name: String { self.node.name }
    var linkPort: Int { self.node.port }
    var proxy: FaultProxy? { self.deployment.proxies[self.name] }
    /// Where clients and peers reach it.
    var address: String { self.proxy?.address ?? self.node.address }
    /// The address of its mapped ports.
    var bind: String { "127.0.0.\(self.number)" }
    var admin: AdminAccess { self.deployment.adminAccess(self.name) }
    /// Its latest process.
    var program: ChildProcess { get throws { try self.deployment.started(self.name) } }

    // Entries of the group's folder. Each server has its own secret files, so that a test can change those of one.
    var tokenFile: String { "token-\(self.number)" }
    var secretFile: String { "secret-\(self.number)" }
    var state: String { "state-\(self.name)" }

    func whenReady() async throws { try await self.deployment.waitUntilReady(self.name) }
    func signal(_ number: Int32) throws { try self.program.signal(number) }
    func kill() async throws { try await self.program.kill() }
}
