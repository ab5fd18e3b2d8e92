import Addresses
import Identity
import Settings
import Testing

@testable import TunnelServer

@Suite struct ServerRulesTests {
    /// A session with another server carries the streams of all clients.
    @Test func theBoundsOfOneClientAreNotThoseOfAServer() throws {
        let configEnvironment = ConfigEnvironment(environment: [:], hostName: "controller-1", userID: 0, files: SystemFiles())
        let text = "server: {token: weak, allow_weak_token: true, limits: {streams_per_client: 20, bandwidth_per_client: 1MiB}}"
        let settings = try #require(SettingsLoader.check(text: text, name: "server.yaml", in: configEnvironment).server)
        let rules = ServerRules(settings)
        #expect(rules.session.streams == 20 && rules.session.bandwidth == 1 << 20)
        #expect(rules.peerSession.streams > 100_000 && rules.peerSession.bandwidth == 0)
    }

    @Test func thePortsOfThisMachineAreProtected() throws {
        let configEnvironment = ConfigEnvironment(environment: [:], hostName: "controller-1", userID: 0, files: SystemFiles())
        let text = """
            server:
              token: weak
              allow_weak_token: true
              advertise: ["tunnel.example:443"]
              admin: {addr: "127.0.0.1:17080"}
              services:
                near: {targets: ["127.0.0.5:5001", "[::1]:5002", "localhost:5003", "192.0.2.1:5004", "tunnel.example:5005"]}
                far: {targets: ["192.0.2.2:5006", "db.example:5007"]}
            """
        let settings = try #require(SettingsLoader.check(text: text, name: "server.yaml", in: configEnvironment).server)
        let ports = settings.protectedPorts(localHosts: Set([HostPort("192.0.2.1:1")?.host].compactMap { $0 }))
        let own = Set(ports.keys).subtracting(AccessPolicy.kubernetesPorts.keys)
        #expect(own.sorted() == [5001, 5002, 5003, 5004, 5005, 17_000, 17_080])
        #expect(!ServerRules(settings).policy.mayExpose(name: "web", port: .fixed(5001), client: "w1").isAllowed)
    }
}
