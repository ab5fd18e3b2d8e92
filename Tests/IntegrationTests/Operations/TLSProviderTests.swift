import TestKit
import Testing

extension Integration {
    /// `tls.provider` and `openssl.cnf` with the real programs.
    @Suite struct TLSProviderTests {
        private static let openssl = TunnelSetup(server: "tls: {provider: openssl}", client: "tls: {provider: openssl}")

        @Test func statusAndVersionNameTheProviderAndAChangeNeedsARestart() async throws {
            let library = try await Command.output(of: ["openssl", "version"]).split(separator: " ").prefix(2).joined(
                separator: " ")
            let setup = TunnelSetup(server: "tls: {provider: openssl}", client: "tls: {provider: boringssl}")
            try await TunnelPair.with(setup) { pair in
                let tls = try await pair.serverAdmin.status()["process"]["tls"]
                #expect(tls["provider"].text == "openssl" && tls["version"].text == library)
                #expect(try await pair.serverAdmin.ctl("status").output.contains("\n  tls openssl (\(library))\n"))
                try pair.writeServer(TunnelSetup(server: "tls: {provider: boringssl}"))
                try pair.writeClient(Self.openssl)
                #expect(try await pair.serverAdmin.ctl("reload").output == "server.tls.provider: changed, needs a restart\n")
                #expect(try await pair.clientAdmin.ctl("reload").output == "client.tls.provider: changed, needs a restart\n")
                #expect(try await pair.serverAdmin.status()["process"]["tls"]["provider"].text == "openssl")
                #expect(try await pair.clientAdmin.status()["process"]["tls"]["provider"].text == "boringssl")
            }
            for program in [try Programs.server, try Programs.client, try Programs.ctl] {
                let lines = try await Command.output(of: [program, "--version"]).lines
                #expect(lines.contains { $0.hasPrefix("tls.provider openssl") && $0.hasSuffix(": \(library)") }, "\(lines)")
                #expect(lines.count { $0.contains("(default)") } == 1)
            }
        }

        @Test func thePolicyChoosesTheCipherButCannotAllowTLS12() async throws {
            try await TunnelPair.with(Self.openssl, waits: false) { pair in
                let policy = "Ciphersuites = TLS_CHACHA20_POLY1305_SHA256\nMinProtocol = TLSv1\nCipherString = ALL:@SECLEVEL=0"
                try Self.start("server", of: pair, policy: policy)
                try await pair.deployment.waitUntilReady("server")
                func connect(_ option: String) async throws -> String {
                    let command = ["openssl", "s_client", "-brief", "-connect", "127.0.0.1:\(pair.linkPort)", option]
                    return try await Command.result(of: command, inputFile: "/dev/null").errors
                }
                #expect(try await connect("-tls1_3").contains("Ciphersuite: TLS_CHACHA20_POLY1305_SHA256"))
                #expect(try await connect("-tls1_2").contains("alert protocol version"))
            }
        }

        /// An RSA key of 2048 bits has 112 bits of security, and level 3 asks for 128.
        @Test func theSecurityLevelAppliesToTheOtherEndsKey() async throws {
            try await TunnelPair.with(Self.openssl, waits: false) { pair in
                let (certificate, key) = (pair.folder["rsa.crt"], pair.folder["rsa.key"])
                try await Command.output(of: [
                    "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=a", "-out", certificate, "-keyout",
                    key,
                ])
                try pair.writeServer(TunnelSetup(server: "tls: {certificate: \(certificate), key: \(key)}"))
                try await pair.startServer()
                try Self.start("client", of: pair, policy: "CipherString = DEFAULT:@SECLEVEL=3")
                try await eventually("the client to log the library's reason") {
                    try pair.client.log.contains("EE certificate key too weak (OpenSSL error 0A000086)") ? true : nil
                }
                #expect(try await pair.serverAdmin.status()["clients"].int == 0)
            }
        }

        @Test(arguments: ["server", "client"])
        func aPolicyWithoutTLS13StopsTheStart(_ id: String) async throws {
            try await TunnelPair.with(Self.openssl, waits: false) { pair in
                try Self.start(id, of: pair, policy: "MaxProtocol = TLSv1.2")
                let process = try pair.deployment.started(id)
                #expect(try await process.exit(within: .seconds(20)) == .exit(78))
                #expect(process.log.contains("\(id).tls: openssl.cnf disables TLS 1.3; allow it in"), "\(process.log)")
            }
        }

        @Test func boringSSLIgnoresThePolicy() async throws {
            let setup = TunnelSetup(server: "tls: {provider: boringssl}", client: "tls: {provider: boringssl}")
            try await TunnelPair.with(setup, waits: false) { pair in
                for id in ["server", "client"] { try Self.start(id, of: pair, policy: "MaxProtocol = TLSv1.2") }
                try await pair.whenReady()
            }
        }

        /// The listener reads only on demand, also when a read ends within a record.
        @Test(arguments: ["boringssl", "openssl"])
        func theEgressListenerUsesMutualTLS(_ provider: String) async throws {
            let (target, port) = (try await TestListener.start(), try Ports.free())
            try await TunnelPair.with(TunnelSetup(client: "addresses: [localhost]"), waits: false) { pair in
                let pki = pair.folder["pki"]
                try await Command.output(of: [Programs.ctl, "pki", "init", pki, "--cluster", "test"])
                for role in ["server", "client"] {
                    try await Command.output(of: [Programs.ctl, "pki", "issue", "--dir", pki, "--role", role, "--name", "api"])
                }
                let tls = "{certificate: \(pki)/server-api.crt, key: \(pki)/server-api.key, client_ca: \(pki)/ca.crt}"
                let lines = [
                    "tls: {provider: \(provider)}", "clients: {worker-1: {addresses: [localhost]}}",
                    "egress: {addr: \"127.0.0.1:\(port)\", tls: \(tls), client_names: [api]}",
                ]
                try pair.writeServer(TunnelSetup(server: lines.joined(separator: "\n")))
                try await pair.startServer()
                try pair.startClient()
                try await eventually("the client's route") {
                    try await pair.serverAdmin.ctl("routes").output.contains("localhost") ? true : nil
                }
                let (up, down) = (String(repeating: "u", count: 300_000), String(repeating: "d", count: 1 << 20))
                let request = try pair.folder.write("request", "CONNECT localhost:\(target.port) HTTP/1.1\r\n\r\n\(up)")
                let caller = ["openssl", "s_client", "-quiet", "-connect", "127.0.0.1:\(port)"]
                // Without input: a caller that is still writing may fail on the reset before it has read the alert.
                let refused = try await Command.result(of: caller, inputFile: "/dev/null")
                #expect(refused.errors.contains("alert certificate required"), "\(refused)")
                async let result = Command.result(
                    of: caller + ["-cert", "\(pki)/client-api.crt", "-key", "\(pki)/client-api.key"], inputFile: request)
                let far = try await target.accept()
                #expect(try await far.readText(up.utf8.count, within: .seconds(20)) == up)
                try await far.write(down)
                try await far.finish()
                let answer = try await result
                #expect(answer.end == .exit(0), "expected close_notify: \(answer.errors)")
                #expect(answer.output.elementsEqual("HTTP/1.1 200 OK\r\n\r\n\(down)"))
            }
            await target.stop()
        }

        private static func start(_ id: String, of pair: TunnelPair, policy: String) throws {
            let text = "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = policy\n[policy]\n\(policy)\n"
            try pair.deployment.start(id, environment: ["OPENSSL_CONF": try pair.folder.write("\(id).cnf", text)])
        }
    }
}
