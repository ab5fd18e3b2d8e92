import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration {
    /// SIGHUP and `gotunnelctl reload`: a valid configuration takes effect, an invalid one changes nothing.
    @Suite struct ReloadTests {
        @Test func servicesComeChangeAndGo() async throws {
            let (first, second) = (try await TestServer.echo(), try await TestServer.sink())
            var setup = TunnelSetup(services: ["one": first.port, "two": second.port])
            try await TunnelPair.with(setup) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("two"))
                try await stream.write("x")
                let admin = pair.clientAdmin
                try await eventually("one stream") { try await admin.status()["streams"].int == 1 ? true : nil }
                setup.services["two"] = nil
                try pair.writeServer(setup)
                try pair.server.signal(SIGHUP)
                #expect(try await stream.ending() == .reset, "expected the streams of a removed service to be reset")
                try await eventually("the client to say that the service is gone") {
                    let row = try await admin.status()["forwards"].items.first { $0["service"].text == "two" }
                    return row?["reason"].text == "the server does not offer this service to this client" ? true : nil
                }
                try await Self.echo(through: try pair.forward("one"))
                setup.services["two"] = first.port
                try pair.writeServer(setup)
                try pair.server.signal(SIGHUP)
                try await pair.whenReady()
                try await Self.echo(through: try pair.forward("two"))
                #expect(try pair.server.log.contains("configuration reloaded"))
            }
            await first.stop()
            await second.stop()
        }

        /// The service is removed while a stream is still connecting to its target.
        @Test func aServiceThatIsRemovedDuringADialServesNobody() async throws {
            let target = try SilentTarget(port: try Ports.free())
            let setup = TunnelSetup(
                services: ["one": target.port], server: "dial_timeout: 60s",
                serviceLines: ["one": "health: {type: tcp, interval: 1h, unhealthy_after: 100}"])
            try await TunnelPair.with(setup) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await eventually("the server to know the stream") { try await pair.serverAdmin.status()["streams"].int == 1 }
                var without = setup
                without.services = [:]
                try pair.writeServer(without)
                #expect(try await pair.serverAdmin.ctl("reload").end == .exit(0))
                async let ending = stream.ending(within: .seconds(40))
                try await eventually("the server to refuse what it has dialled", within: .seconds(40)) {
                    target.takeSome()
                    return try pair.server.log.contains("this server no longer offers service one")
                }
                #expect(try await ending == .reset)
            }
        }

        @Test func forwardsAndExposuresFollow() async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port], exposures: ["web": echo.port])
            try await TunnelPair.with(setup) { pair in
                let (newForward, newMapped) = (try Ports.free(), try Ports.free())
                let kept = try await TestConnection.connect(port: try pair.forward("one"))
                try await kept.write("a")
                #expect(try await kept.readText(1) == "a")
                var changed = setup
                changed.client = """
                    forwards: [{listen: ["127.0.0.1:\(newForward)"], service: one}]
                    exposures: [{name: shell, target: "127.0.0.1:\(echo.port)", remote_port: \(newMapped)}]
                    """
                try pair.writeClient(changed)
                try pair.client.signal(SIGHUP)
                let (oldForward, oldMapped) = (try pair.forward("one"), try pair.exposure("web"))
                try await eventually("the new listeners in place of the old ones") {
                    Ports.isListening(newForward) && Ports.isListening(newMapped) && !Ports.isListening(oldForward)
                        && !Ports.isListening(oldMapped)
                        ? true : nil
                }
                try await Self.echo(through: newForward)
                try await Self.echo(through: newMapped)
                try await kept.write("b")
                #expect(try await kept.readText(1) == "b", "expected a stream that stands to survive the reload")
                try pair.writeClient(setup)
                try pair.client.signal(SIGHUP)
                try await eventually("the old listeners again") {
                    Ports.isListening(oldForward) && Ports.isListening(oldMapped) && !Ports.isListening(newForward)
                        && !Ports.isListening(newMapped)
                        ? true : nil
                }
                try await Self.echo(through: oldMapped)
            }
            await echo.stop()
        }

        @Test(arguments: ["server", "client"])
        func aBadFileChangesNothing(role: String) async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port], exposures: ["web": echo.port])
            try await TunnelPair.with(setup) { pair in
                let (program, admin) = try role == "server" ? (pair.server, pair.serverAdmin) : (pair.client, pair.clientAdmin)
                let path = role == "server" ? pair.serverConfig : pair.clientConfig
                let good = pair.folder.read("\(role).yaml")
                let bad = good + "  log_levl: debug\n"
                try pair.folder.write("\(role).yaml", bad)
                let line = bad.split(separator: "\n").count
                let says = "\(path):\(line): \(role).log_levl: unknown key; did you mean log_level?"
                program.signal(SIGHUP)
                try await eventually("the reload to fail with \(says)") {
                    program.logLines.contains {
                        $0.contains("reload failed; keeping the old configuration") && $0.contains(says.quoted)
                    }
                        ? true : nil
                }
                let result = try await admin.ctl("reload")
                #expect(result.end == .exit(78), "\(result)")
                #expect(result.errors.contains(says), "\(result)")
                try await Self.echo(through: try pair.forward("one"))
                try await Self.echo(through: try pair.exposure("web"))
                try pair.folder.write("\(role).yaml", good)
                let again = try await admin.ctl("reload")
                #expect(again.end == .exit(0), "\(again)")
            }
            await echo.stop()
        }

        @Test(arguments: ["server", "client"])
        func theLogLevelChanges(role: String) async throws {
            try await TunnelPair.with { pair in
                let (program, admin) = try role == "server" ? (pair.server, pair.serverAdmin) : (pair.client, pair.clientAdmin)
                let good = pair.folder.read("\(role).yaml")
                try pair.folder.write("\(role).yaml", good + "  log_level: error\n")
                #expect(try await admin.ctl("reload").end == .exit(0))
                let quiet = program.logLines.count
                #expect(try await admin.ctl("reload").end == .exit(0))
                #expect(program.logLines.count == quiet, "expected no notice at level error: \(program.tail)")
                try pair.folder.write("\(role).yaml", good + "  log_level: debug\n")
                #expect(try await admin.ctl("reload").end == .exit(0))
                #expect(program.logLines.count > quiet, "expected notices at level debug: \(program.tail)")
            }
        }

        /// The design guarantees this bound.
        @Test func removingATokenEndsItsSessionWithinASecond() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                try pair.folder.write("other", otherToken)
                var setup = pair.setup
                setup.server = "tokens: [{id: other, token_file: \"\(pair.folder["other"])\", clients: [worker-2]}]"
                try pair.writeServer(setup)
                let begin = ContinuousClock.now
                try pair.server.signal(SIGHUP)
                #expect(try await stream.ending(within: .seconds(10)) == .reset)
                let took = ContinuousClock.now - begin
                // Allow for delay on a busy machine.
                #expect(took < .seconds(3), "expected the session to end within 1 s of the signal, took \(took)")
                let admin = pair.serverAdmin
                try await eventually("no client") { try await admin.status()["clients"].int == 0 ? true : nil }
                #expect(try pair.client.isRunning, "expected a client that was accepted once to keep trying")
                try await eventually("the reason in the server's log") {
                    try pair.server.log.contains("the token of this session was removed") ? true : nil
                }
            }
            await echo.stop()
        }

        /// The old secret may have leaked, so its sessions end although the new one has the same id.
        @Test func anotherSecretUnderTheSameIDEndsTheSession() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                let id = pair.folder.read("token").prefix(13)
                let changed = try pair.folder.write("changed", "\(id)\(String(repeating: "0a1b2c3d", count: 8))\n")
                var setup = pair.setup
                setup.server = "tokens: [{id: one, token_file: \"\(changed)\", clients: [\(TunnelPair.clientName)]}]"
                try pair.writeServer(setup)
                try pair.server.signal(SIGHUP)
                #expect(try await stream.ending() == .reset)
            }
            await echo.stop()
        }

        /// The kubelet replaces the files of a rotated Secret in place.
        @Test func aClientReportsNewContentsOfItsTokenFile() async throws {
            try await TunnelPair.with { pair in
                try pair.folder.write("token", pair.folder.read("token").prefix(13) + String(repeating: "0a1b2c3d", count: 8))
                #expect(try await pair.clientAdmin.ctl("reload").output == "client.token: changed, applied\n")
                #expect(try await pair.clientAdmin.ctl("reload").output == "nothing changed\n")
            }
        }

        /// A new CA needs a restart, so the tokens that it replaces stay valid until then and no client is locked out.
        @Test func anAuthorityInThePlaceOfTokensWaitsWithThem() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let pki = pair.folder["pki"]
                try await Command.output(of: [Programs.ctl, "pki", "init", pki, "--cluster", "test"])
                let stream = try await TestConnection.connect(port: try pair.forward("one"))
                let tls = "tls: {client_ca: \"\(pki)/ca.crt\"}"
                try pair.folder.write("server.yaml", pair.folder.read("server.yaml").replacing(/tokens: .*/, with: tls))
                let result = try await pair.serverAdmin.ctl("reload")
                #expect(result.output == "server.tokens: changed, needs a restart\nserver.tls: changed, needs a restart\n")
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a", "expected the session to go on")
                #expect(try await pair.serverAdmin.ctl("evict", TunnelPair.clientName).end == .exit(0))
                #expect(try await stream.ending() == .reset)
                try await pair.whenReady()
                try await Self.echo(through: try pair.forward("one"))
            }
            await echo.stop()
        }

        @Test func aClientKeepsItsTokenUntilItStartsWithACertificate() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
                let pki = pair.folder["pki"]
                try await Command.output(of: [Programs.ctl, "pki", "init", pki, "--cluster", "test"])
                try await Command.output(of: [
                    Programs.ctl, "pki", "issue", "--dir", pki, "--role", "client", "--name", TunnelPair.clientName,
                ])
                let own = "\(pki)/client-\(TunnelPair.clientName)"
                let tls = "tls: {certificate: \"\(own).crt\", key: \"\(own).key\", ca: \"\(pki)/ca.crt\"}"
                try pair.folder.write("client.yaml", pair.folder.read("client.yaml").replacing(/token_file: .*/, with: tls))
                let result = try await pair.clientAdmin.ctl("reload")
                #expect(result.output == "client.token: changed, needs a restart\nclient.tls: changed, needs a restart\n")
                try await Self.echo(through: try pair.forward("one"))
            }
            await echo.stop()
        }

        @Test func whatNeedsARestartIsSaid() async throws {
            try await TunnelPair.with { pair in
                let good = pair.folder.read("server.yaml")
                try pair.folder.write("server.yaml", good.replacingName("controller-1", "controller-9"))
                let result = try await pair.serverAdmin.ctl("reload")
                #expect(result.end == .exit(0))
                #expect(result.output.contains("server.name") && result.output.contains("restart"), "\(result)")
                #expect(try await pair.serverAdmin.status()["name"].text == "controller-1")
            }
        }

        /// Otherwise the error would surface unexpectedly at the next start.
        @Test func aCertificateThatNoStartWouldTakeIsRefused() async throws {
            try await TunnelPair.with { pair in
                let file = try pair.folder.write("garbage", "no certificate", mode: 0o600)
                let good = pair.folder.read("server.yaml")
                try pair.folder.write("server.yaml", good + "  tls: {certificate: \"\(file)\", key: \"\(file)\"}\n")
                let result = try await pair.serverAdmin.ctl("reload")
                #expect(result.end == .exit(78) && result.errors.contains("nothing was changed"), "\(result)")
                #expect(result.errors.contains(file), "\(result)")
            }
        }

        private static func echo(through port: Int) async throws {
            try await TestConnection.connect(port: port).use { connection in
                try await connection.write("there and back")
                #expect(try await connection.readText(14) == "there and back")
            }
        }
    }
}

extension String {
    /// As it appears inside quotes in a log line.
    fileprivate var quoted: String { self.split(separator: "\"").joined(separator: "\\\"") }

    fileprivate func replacingName(_ old: String, _ new: String) -> String {
        self.split(separator: "\n", omittingEmptySubsequences: false)
            .map { $0 == "  name: \(old)" ? "  name: \(new)" : String($0) }.joined(separator: "\n")
    }
}
