import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration {
    /// Draining by signal or `gotunnelctl`, cancelling a drain, and the shutdown of both daemons.
    @Suite struct DrainTests {
        @Test(arguments: [SIGTERM, SIGINT])
        func aSignalLetsAnOpenTransferFinish(signal: Int32) async throws {
            let count = 8 << 20
            let source = try await TestServer.source(count: count, seed: 7)
            try await TunnelPair.with(TunnelSetup(services: ["data": source.port], server: "drain_timeout: 20s")) { pair in
                let transfer = try await TestConnection.connect(port: try pair.forward("data"))
                let begin = try await transfer.read(100_000)
                try pair.server.signal(signal)
                let (server, client) = (pair.serverAdmin, pair.clientAdmin)
                try await eventually("a draining server that is not ready") {
                    let answer = try await server.request("/readyz")
                    return answer.status == 503 && answer.body == "not ready: draining\n" ? true : nil
                }
                try await eventually("the client to have heard GOAWAY") {
                    try pair.client.log.contains("server is draining") ? true : nil
                }
                // A draining server neither serves a new connection nor leaves it hanging.
                #expect(try await TestConnection.fate(port: try pair.forward("data"), within: .seconds(15)) == .reset)
                #expect(try pair.server.isRunning, "expected the server to wait for the transfer")
                #expect(try await client.status()["streams"].int == 1)
                let rest = try await transfer.readToEnd(within: .seconds(30))
                var expected = TestBytes(seed: 7)
                #expect(begin + rest == expected.next(count), "expected the whole transfer")
                try await transfer.close()
                #expect(try await pair.server.exit(within: .seconds(15)) == .exit(0))
                #expect(try pair.server.log.contains("server has stopped"))
                #expect(try !pair.server.log.contains("drain deadline reached"))
            }
            await source.stop()
        }

        /// The drain applied to the old process only. Its clients were notified of it, and must learn that it is over.
        @Test func anUpgradeEndsADrain() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let (port, client) = (try pair.forward("one"), try pair.client)
                #expect(try await pair.serverAdmin.ctl("drain").end == .exit(0))
                try await eventually("the client to have heard GOAWAY") { client.log.contains("server is draining") ? true : nil }
                #expect(try await pair.serverAdmin.ctl("upgrade").end == .exit(0))
                try await eventually("new connections to be served") {
                    let stream = try await TestConnection.connect(port: port)
                    try await stream.write("a")
                    return try await stream.readText(1) == "a" ? true : nil
                }
            }
            await echo.stop()
        }

        /// Held connections are not streams yet, so a drain does not wait for them.
        @Test func connectionsThatAreHeldAreReset() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(exposures: ["web": echo.port])) { pair in
                try pair.client.signal(SIGKILL)
                _ = try await pair.client.exit()
                let held = try await TestConnection.connect(port: try pair.exposure("web"))
                try pair.server.signal(SIGTERM)
                #expect(try await held.ending() == .reset)
            }
            await echo.stop()
        }

        /// After the first upgrade the port is only reserved, for a client that has not reconnected.
        @Test func aMappedPortOutlivesTwoUpgradesWithoutItsClient() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(exposures: ["web": echo.port])) { pair in
                try pair.client.signal(SIGKILL)
                _ = try await pair.client.exit()
                for _ in 0..<2 { #expect(try await pair.serverAdmin.ctl("upgrade").end == .exit(0)) }
                let early = try await TestConnection.connect(port: try pair.exposure("web"))
                try pair.startClient()
                try await early.write("early")
                #expect(try await early.readText(5) == "early")
            }
            await echo.stop()
        }

        /// If accepted, `undrain` would report that the server is serving again, yet end it at once with all its streams.
        @Test func anEndCannotBeCalledOff() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port], server: "drain_timeout: 20s")) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                try pair.server.signal(SIGTERM)
                try await eventually("a server that drains") { try await pair.serverAdmin.status()["draining"].bool == true }
                let answer = try await pair.serverAdmin.ctl("undrain")
                #expect(answer.end != .exit(0) && answer.errors.contains("the server is stopping"), "\(answer)")
                // If accepted, either would end it at once, with all its streams.
                let upgrade = try await pair.serverAdmin.ctl("upgrade")
                #expect(upgrade.end != .exit(0) && upgrade.errors.contains("the process is stopping"), "\(upgrade)")
                try await Task.sleep(for: .milliseconds(300))
                try await stream.write("b")
                #expect(try await stream.readText(1) == "b")
                try await stream.close()
                #expect(try await pair.server.exit(within: .seconds(15)) == .exit(0))
            }
            await echo.stop()
        }

        @Test func theDeadlineResetsWhatIsLeft() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port], server: "drain_timeout: 1s")) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                try pair.server.signal(SIGTERM)
                #expect(try await stream.ending(within: .seconds(15)) == .reset)
                #expect(try await pair.server.exit(within: .seconds(15)) == .exit(0))
                let line = "drain deadline reached; the remaining streams are reset event=drain-cut-short streams=1"
                #expect(try pair.server.log.contains(line))
                // The session ends afterwards and notifies the control plane, which must still be running.
                #expect(try !pair.server.log.contains("EventLoop"), "a part was told something after its end")
            }
            await echo.stop()
        }

        /// Requests that arrive while its event loops shut down must not hang, or keep the process from exiting.
        @Test(arguments: ["server", "client"])
        func aDaemonThatIsAskedAllTheTimeEndsNonetheless(which: String) async throws {
            try await TunnelPair.with { pair in
                let (admin, program) =
                    which == "server" ? (pair.serverAdmin, try pair.server) : (pair.clientAdmin, try pair.client)
                let askers = (0..<8).map { _ in
                    Task { while !Task.isCancelled { _ = try? await admin.request("/v1/status") } }
                }
                try await Task.sleep(for: .milliseconds(300))
                program.signal(SIGTERM)
                let end = try await program.exit(within: .seconds(15))
                for asker in askers { asker.cancel() }
                #expect(end == .exit(0))
                #expect(!program.log.contains("EventLoop"), "a part was told something after its end")
            }
        }

        @Test func drainWaitsAndUndrainTakesItBack() async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port], exposures: ["web": echo.port], server: "drain_timeout: 30s")
            try await TunnelPair.with(setup) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                let drained = try await pair.serverAdmin.ctl("drain")
                #expect(drained.end == .exit(0) && drained.output == "draining: 1 stream is left\n", "\(drained)")
                let status = try await pair.serverAdmin.json("status")
                #expect(status["draining"].bool == true && status["ready"].bool == false)
                let mapped = try pair.exposure("web")
                try await eventually("a closed mapped port") { Ports.isListening(mapped) ? nil : true }
                // A reload reapplies every registration, which must not reopen the port.
                #expect(try await pair.serverAdmin.ctl("reload").end == .exit(0))
                // After this reply the server's event loops have applied the reload.
                #expect(try await pair.serverAdmin.ctl("exposures").end == .exit(0))
                #expect(!Ports.isListening(mapped))
                // The established stream continues.
                try await stream.write("b")
                #expect(try await stream.readText(1) == "b")
                let undrained = try await pair.serverAdmin.ctl("undrain")
                #expect(undrained.end == .exit(0), "\(undrained)")
                try await pair.whenReady()
                for port in [try pair.forward("one"), mapped] {
                    try await TestConnection.connect(port: port).use { connection in
                        try await connection.write("c")
                        #expect(try await connection.readText(1) == "c")
                    }
                }
                try await stream.close()
                let waited = try await pair.serverAdmin.ctl("drain", "--wait")
                let left = try await pair.serverAdmin.request("/v1/streams").body
                #expect(waited.end == .exit(0) && waited.output == "drained: no streams are left\n", "\(waited); \(left)")
                #expect(try pair.server.isRunning, "expected drain to leave the process alone")
            }
            await echo.stop()
        }

        @Test(arguments: [SIGTERM, SIGINT])
        func aClientLetsAnOpenTransferFinish(signal: Int32) async throws {
            let count = 4 << 20
            let source = try await TestServer.source(count: count, seed: 9)
            try await TunnelPair.with(TunnelSetup(services: ["data": source.port])) { pair in
                let transfer = try await TestConnection.connect(port: try pair.forward("data"))
                let begin = try await transfer.read(100_000)
                try pair.client.signal(signal)
                let port = try pair.forward("data")
                try await eventually("a closed forward") { Ports.isListening(port) ? nil : true }
                let rest = try await transfer.readToEnd(within: .seconds(20))
                #expect((begin + rest).count == count)
                try await transfer.close()
                #expect(try await pair.client.exit(within: .seconds(15)) == .exit(0))
                let admin = pair.serverAdmin
                try await eventually("a server without clients") { try await admin.status()["clients"].int == 0 ? true : nil }
            }
            await source.stop()
        }

        @Test func aKilledServerComesBackAndSoDoesTheClient() async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port], exposures: ["web": echo.port])
            try await TunnelPair.with(setup) { pair in
                let streams = [
                    try await TestConnection.connect(port: try pair.forward("one")),
                    try await TestConnection.connect(port: try pair.exposure("web")),
                ]
                for stream in streams {
                    try await stream.write("a")
                    #expect(try await stream.readText(1) == "a")
                }
                try pair.server.signal(SIGKILL)
                #expect(try await pair.server.exit() == .signal(SIGKILL))
                #expect(try await streams[0].ending(within: .seconds(15)) == .reset)
                // This one terminated at the server itself, so the kernel decides how it is closed.
                _ = try await streams[1].ending(within: .seconds(15))
                try await pair.startServer()
                try await pair.whenReady(within: .seconds(30))
                for port in [try pair.forward("one"), try pair.exposure("web")] {
                    try await TestConnection.connect(port: port).use { connection in
                        try await connection.write("b")
                        #expect(try await connection.readText(1) == "b")
                    }
                }
            }
            await echo.stop()
        }

        @Test func aKilledClientTakesItsNameAndPortsOverAgain() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(exposures: ["web": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.exposure("web"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                try pair.client.signal(SIGKILL)
                #expect(try await pair.client.exit() == .signal(SIGKILL))
                try pair.startClient()
                // The new instance of the same installation evicts the old one, whose streams cannot continue.
                #expect(try await stream.ending(within: .seconds(15)) == .reset)
                try await pair.whenReady()
                #expect(try await pair.serverAdmin.json("clients").items.count == 1)
            }
            await echo.stop()
        }
    }
}
