import Glibc
import NIOCore
import Synchronization
import TestKit
import Testing

/// Answers health checks, also on keep-alive connections, and echoes everything else.
private final class Apiserver: Sendable {
    struct State {
        var isReady = true
        var isSilent = false
        var connections = 0
    }

    let state = Mutex(State())

    func start() async throws -> TestServer { try await TestServer.start { Handler(self) } }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let server: Apiserver

        init(_ server: Apiserver) {
            self.server = server
            server.state.withLock { $0.connections += 1 }
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let state = self.server.state.withLock { $0 }
            if self.unwrapInboundIn(data).readableBytesView.starts(with: "GET".utf8) {
                let answer = "HTTP/1.1 \(state.isReady ? 200 : 500) x\r\nContent-Length: 0\r\n\r\n"
                context.writeAndFlush(NIOAny(ByteBuffer(string: answer)), promise: nil)
            } else if !state.isSilent {
                context.writeAndFlush(data, promise: nil)
            }
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) { context.close(promise: nil) }
    }
}

extension Integration {
    /// A health check must not make things worse.
    @Suite struct SickTargetTests {
        private static let check = "health: {type: http, interval: 100ms, reset_after: 1s}"

        private static func echoes(_ connection: TestConnection) async throws -> Bool {
            try await connection.write("x")
            return try await connection.readText(1) == "x"
        }

        private static func whenHealthy(_ isHealthy: Bool, _ admin: AdminAccess, service: String = "api") async throws {
            try await eventually("the service's metric to be \(isHealthy)", within: .seconds(20)) {
                try await admin.metric("gotunnel_service_healthy{service=\"\(service)\"}") == (isHealthy ? 1 : 0)
            }
        }

        @Test func theOnlyTargetIsTriedThoughUnhealthyAndAClosedListenerIsNoticed() async throws {
            let apiserver = Apiserver()
            let target = try await apiserver.start()
            try await TunnelPair.with(TunnelSetup(services: ["api": target.port], serviceLines: ["api": Self.check])) { pair in
                apiserver.state.withLock { $0.isReady = false }
                try await Self.whenHealthy(false, pair.serverAdmin)
                #expect(try await TestConnection.connect(port: try pair.forward("api")).use(Self.echoes))
                apiserver.state.withLock { $0.isReady = true }
                try await Self.whenHealthy(true, pair.serverAdmin)
                await target.stop()
                try await Self.whenHealthy(false, pair.serverAdmin)
            }
        }

        /// The servers are not a cluster: only the client knows that the other one's target is healthy.
        @Test func anUnreadyTargetKeepsItsConnectionsUntilItStopsAnswering() async throws {
            let apiserver = Apiserver()
            let target = try await apiserver.start()
            try await ServerGroup.with(GroupSetup(servers: 2)) { group in
                let server = group.servers[0]
                try group.write(server) {
                    $0.services = [.init(name: "who", target: "127.0.0.1:\(target.port)", extraLines: Self.check.lines)]
                }
                #expect(try await server.admin.ctl("reload").end == .exit(0))
                let connection = try await eventually("a connection to the first server's target", within: .seconds(30)) {
                    try await group.move(to: server)
                    let connection = try await TestConnection.connect(port: group.forward)
                    return try await Self.echoes(connection) ? connection : nil
                }
                apiserver.state.withLock { $0.isReady = false }
                try await Self.whenHealthy(false, server.admin, service: "who")
                for _ in 0..<2 {
                    try await Task.sleep(for: .seconds(2))
                    #expect(try await Self.echoes(connection))
                }
                apiserver.state.withLock { $0.isSilent = true }
                try await connection.write("x")
                #expect(try await connection.ending(within: .seconds(30)) == .reset)
            }
            await target.stop()
        }

        @Test func nothingIsProbedUnaskedAndRealDialsTellTheHealth() async throws {
            let apiserver = Apiserver()
            let target = try await apiserver.start()
            let setup = TunnelSetup(
                services: ["api": target.port, "off": target.port], exposures: ["db": target.port],
                client: "health_check_interval: 0",
                serviceLines: ["off": "health: {type: none, interval: 100ms}"])
            try await TunnelPair.with(setup) { pair in
                #expect(try await TestConnection.connect(port: try pair.forward("api")).use(Self.echoes))
                #expect(apiserver.state.withLock { $0.connections } == 1)
                await target.stop()
                for service in ["api", "api", "off", "off"] {
                    #expect(try await TestConnection.fate(port: try pair.forward(service)) == .reset)
                }
                try await Self.whenHealthy(false, pair.serverAdmin)
                try await Self.whenHealthy(true, pair.serverAdmin, service: "off")
                let again = try await TestServer.echo(port: target.port)
                try await Self.whenHealthy(true, pair.serverAdmin)
                await again.stop()
            }
        }

        @Test func aClientGetsItsShareOfATargetAndGetsItBack() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["api": echo.port], server: "limits: {streams_per_target: 10}")) {
                pair in
                let port = try pair.forward("api")
                var connections: [TestConnection] = []
                for _ in 0..<8 { connections.append(try await TestConnection.connect(port: port)) }
                for connection in connections { #expect(try await Self.echoes(connection)) }
                #expect(try await TestConnection.fate(port: port) == .reset)
                for connection in connections { try await connection.close() }
                let series = "gotunnel_service_target_connections{service=\"api\",target=\"127.0.0.1:\(echo.port)\"}"
                try await eventually("no connection to be counted") { try await pair.serverAdmin.metric(series) == 0 }
                #expect(try await TestConnection.connect(port: port).use(Self.echoes))
            }
            await echo.stop()
        }

        @Test func aWorkerThatIsCutOffShowsInItsServersMetrics() async throws {
            try await TunnelPair.with(TunnelSetup(client: "resume_window: [1s, 1s]")) { pair in
                let series = "gotunnel_client_missing{client=\"\(TunnelPair.clientName)\"}"
                #expect(try await pair.serverAdmin.metric("gotunnel_clients_missing") == 0)
                try pair.client.signal(SIGSTOP)
                try await eventually("the worker to be missing", within: .seconds(60)) {
                    try await pair.serverAdmin.metric(series) == 1
                }
                try pair.client.signal(SIGCONT)
                try await eventually("the worker to be back", within: .seconds(30)) {
                    try await pair.serverAdmin.metric(series) == nil
                }
            }
        }
    }
}
