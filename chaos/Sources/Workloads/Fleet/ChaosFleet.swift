import Addresses
import Logging
import NIOCore
import Settings
import TunnelClient

/// Many idle clients in one process: they hold links and carry no streams.
package struct ChaosFleet: Sendable {
    package var clients: Int
    package var links: Int
    package var servers: [String]
    package var tokenFile: String
    package var state: String

    package init(clients: Int, links: Int, servers: [String], tokenFile: String, state: String) {
        self.clients = clients
        self.links = links
        self.servers = servers
        self.tokenFile = tokenFile
        self.state = state
    }

    package func start(
        first: Int = 1, dialsAtATime: Int? = 32, tlsProvider: TLSProviderName = .default, wantsNodeAddresses: Bool = false
    ) async throws -> LightClients {
        var settings = ClientSettings(
            name: "fleet", token: .file(self.tokenFile), servers: self.servers.compactMap { HostPort($0) },
            stateDirectory: self.state, admin: AdminSettings(socket: "\(self.state)/fleet.sock"))
        settings.links = self.links
        settings.tlsProvider = tlsProvider
        if wantsNodeAddresses {
            settings.kubernetes = ClientKubernetesSettings()
            settings.kubernetes?.nodeNetwork.isEnabled = true
        }
        settings.memoryBudget = 2 << 30
        var quiet = Logger(label: "fleet")
        quiet.logLevel = .critical
        // Each gets its own source address, because a server limits the handshakes per address. Concurrent dials are limited
        // because all clients share the CPU of one process.
        return try await LightClients.start(
            self.clients, settings: settings, configEnvironment: .current(environment: [:]), logger: quiet,
            first: first, dialsAtATime: dialsAtATime,
            source: { number in try? SocketAddress(ipAddress: "127.1.\(number / 250).\(number % 250 + 1)", port: 0) })
    }
}
