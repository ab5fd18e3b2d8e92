import AdminModel
import Support
import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration {
    /// Upgrades with a configuration that has changed since the start.
    @Suite struct UpgradeTests {
        /// The new process could not start there, which the running one would never notice.
        @Test(arguments: ["server", "client"])
        func aStateDirectoryThatCannotBeMadeChangesNothing(who: String) async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                let text = pair.folder.read("\(who).yaml")
                try pair.folder.write(
                    "\(who).yaml", text.replacing(/state_dir: .*/, with: "state_dir: /proc/nowhere/state"))
                let admin = who == "server" ? pair.serverAdmin : pair.clientAdmin
                let result = try await admin.ctl("upgrade")
                #expect(result.end == .exit(78), "\(result)")
                #expect(result.errors.contains("nothing was changed") && result.errors.contains("/proc/nowhere"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
            }
            await echo.stop()
        }

        /// The new process must be able to start with the state that the server itself created.
        @Test(arguments: ["a key that others may read", "no id"])
        func aStateThatTheNextProcessWouldRefuseChangesNothing(what: String) async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                let state = pair.folder["state-server"]
                if what == "no id" {
                    #expect(unlink("\(state)/installation-id") == 0)
                } else {
                    #expect(chmod("\(state)/server.key", 0o640) == 0)
                }
                let result = try await pair.serverAdmin.ctl("upgrade")
                #expect(result.end == .exit(78) && result.errors.contains("nothing was changed"), "\(result)")
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
            }
            await echo.stop()
        }

        @Test(arguments: ["server.addr", "server.admin.addr", "client.forwards"])
        func aPortThatIsTakenChangesNothing(key: String) async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                let (file, admin) =
                    key.hasPrefix("server") ? ("server.yaml", pair.serverAdmin) : ("client.yaml", pair.clientAdmin)
                let (text, taken) = (pair.folder.read(file), "\"127.0.0.1:\(echo.port)\"")
                let port = key == "server.addr" ? pair.linkPort : try pair.forward("one")
                try pair.folder.write(
                    file,
                    key == "server.admin.addr"
                        ? text.replacing("admin: {", with: "admin: {addr: \(taken), ")
                        : text.replacing("\"127.0.0.1:\(port)\"", with: taken))
                let result = try await admin.ctl("upgrade")
                #expect(result.end == .exit(78) && result.errors.contains("\(key): cannot listen on"), "\(result)")
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
            }
            await echo.stop()
        }

        @Test func bothVersionsAreNamed() async throws {
            try await TunnelPair.with { pair in
                let text: String = try await pair.clientAdmin.ctl("upgrade").output
                #expect(text.contains("\nversion: \(Version.current)"), "\(text)")
                #expect(text.contains(" before, \(Version.current)"), "\(text)")
            }
        }

        @Test func theResultIsAlsoJSON() async throws {
            struct Summary: Decodable {
                let previousVersion: String
                let version: String
                let handoff: HandoffStatus
            }
            try await TunnelPair.with { pair in
                let output: String = try await pair.serverAdmin.ctl("upgrade", "--json").output
                let summary: Summary = try AdminJSON.decode(from: Array(output.utf8))
                #expect(summary.previousVersion.hasPrefix(Version.current))
                #expect(summary.version == summary.previousVersion)
                #expect(summary.handoff.lost == 0)
            }
        }

        @Test func itsOwnPortIsNotTaken() async throws {
            try await TunnelPair.with { pair in
                let text = pair.folder.read("server.yaml")
                try pair.folder.write(
                    "server.yaml", text.replacing("127.0.0.1:\(pair.linkPort)", with: "0.0.0.0:\(pair.linkPort)"))
                let result = try await pair.serverAdmin.ctl("upgrade")
                #expect(result.end == .exit(0), "\(result)")
            }
        }

        /// Connections matter more than the admin API, even if the process can no longer be managed.
        @Test func anAdminSocketThatIsTakenIsSaid() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                let socket = "\"\(pair.folder["server.sock"])\""
                let other = "\"\(try pair.folder.write("file", ""))\""
                try pair.folder.write("server.yaml", pair.folder.read("server.yaml").replacing(socket, with: other))
                // gotunnelctl would wait for a reply that the new process cannot give.
                #expect(try await pair.serverAdmin.request("/v1/upgrade", method: "POST").status == 200)
                try await eventually("the log to say it") {
                    try pair.server.log.contains("admin API cannot listen; fix the cause") ? true : nil
                }
                // Longer than a stopped service would need to take the others down with it.
                for _ in 0..<10 {
                    try await stream.write("a")
                    #expect(try await stream.readText(1) == "a")
                    try await Task.sleep(for: .milliseconds(100))
                }
            }
            await echo.stop()
        }

        /// An upgrade is slow on a busy machine. A client with another link would give up a merely broken one sooner than that.
        @Test func aSlowUpgradeLosesNothingWhereTheClientHasAnotherLink() async throws {
            let setup = GroupSetup(servers: 2, client: "resume_window: [200ms, 30s]")
            try await ServerGroup.with(setup, waits: false) { group in
                // The new executable is looked up through this process's argv[0].
                let next = group.folder["next"]
                for server in group.servers {
                    try group.deployment.start(server.name, wrapper: ["/bin/bash", "-c", "exec -a \"$0\" \"$@\"", next])
                }
                for server in group.servers { try await server.whenReady() }
                try group.startClient()
                try await group.whenReady()
                let server = try await group.active()
                let streams = try await group.streams(3, at: server)
                try group.folder.write("next", "#!/bin/sh\nsleep 2\nexec '\(try Programs.server)' \"$@\"\n", mode: 0o700)
                let result = try await server.admin.ctl("upgrade")
                #expect(result.end == .exit(0), "\(result)")
                let pause = try #require(result.output.firstMatch(of: /paused for (\d+) ms/).flatMap { Int($0.1) })
                #expect(pause >= 2_000, "expected the next program to have been slow")
                for stream in streams {
                    try await stream.goesOn()
                    #expect(try await stream.finish() == .whole)
                }
            }
        }

        /// The stop applies to whichever process is running after the upgrade.
        @Test(arguments: [0, 50, 200, 400]) func aStopInTheMiddleEndsTheNextProgram(delay: Int) async throws {
            try await TunnelPair.with(waits: false) { pair in
                try await pair.startServer()
                let admin = pair.serverAdmin
                async let upgrade = admin.ctl("upgrade")
                try await Task.sleep(for: .milliseconds(delay))
                let result = try await admin.ctl("stop")
                #expect(result.end == .exit(0), "\(result)")
                #expect(try await pair.server.exit(within: .seconds(5)) == .exit(0))
                _ = try await upgrade
            }
        }

        /// An upgrade's exec closes the connections that the old program has accepted.
        @Test func aStopRepeatsARequestThatIsCutOff() async throws {
            try await TunnelPair.with(waits: false) { pair in
                try await pair.startServer()
                let path = pair.folder["front.sock"]
                let front = try await TestListener.start(unix: path)
                async let stop = Command.result(of: [Programs.ctl, "stop", "--socket", path], within: .seconds(40))
                var request = try await front.accept()
                // The program probes the socket first.
                while (try? await request.read(1)) == nil { request = try await front.accept() }
                try #require(rename(pair.serverAdmin.socket, path) == 0)
                try await request.close()
                let result = try await stop
                #expect(result.end == .exit(0), "\(result)")
                #expect(try await pair.server.exit(within: .seconds(5)) == .exit(0))
                await front.stop()
            }
        }

        /// A reload ends what is no longer allowed, and so must any other way of applying the new configuration.
        @Test(arguments: ["{\"worker-*\": {services: [two]}}", "{\"other-*\": {services: [one]}}"])
        func whatIsAllowedNoLongerEnds(policy: String) async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port, "two": echo.port])
            try await TunnelPair.with(setup) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                var forbidding = setup
                forbidding.server = "clients: \(policy)"
                try pair.writeServer(forbidding)
                let result = try await pair.serverAdmin.ctl("upgrade")
                #expect(result.end == .exit(0), "\(result)")
                #expect(try await stream.ending() == .reset)
            }
            await echo.stop()
        }
    }
}
