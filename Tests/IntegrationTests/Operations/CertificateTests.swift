import Foundation
import TestKit
import Testing

extension Integration {
    /// Certificates in place of tokens, made by `gotunnelctl pki`.
    @Suite struct CertificateTests {
        @Test func bothEndsKnowEachOtherByCertificates() async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority { folder, ctl in
                try await Self.issue(ctl, folder, "client", "worker-1")
                try await Self.withPair(folder, echo: echo.port, client: "worker-1") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    try await pair.whenReady()
                    for port in [try pair.forward("one"), try pair.exposure("web")] {
                        try await TestConnection.connect(port: port).use { connection in
                            try await connection.write("mutual")
                            #expect(try await connection.readText(6) == "mutual")
                        }
                    }
                    #expect(try pair.server.log.contains("token=certificate"))
                    for name in ["ca.key", "server-controller-1.key", "client-worker-1.key"] {
                        let mode = try TemporaryFolder.mode(of: "\(folder["pki"])/\(name)")
                        #expect(mode == 0o600, "\(name) has mode \(String(mode, radix: 8))")
                    }
                }
            }
            await echo.stop()
        }

        /// The name in the certificate counts, not the one in the configuration.
        @Test func aCertificateOfAnotherNameIsRefused() async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority { folder, ctl in
                try await Self.issue(ctl, folder, "client", "worker-2")
                try await Self.withPair(folder, echo: echo.port, client: "worker-2") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    #expect(try await pair.client.exit(within: .seconds(20)) == .exit(77))
                    #expect(try pair.server.logLines.filter { $0.contains("handshake failed") }.count == 1)
                }
            }
            await echo.stop()
        }

        @Test func aCertificateOfAnotherAuthorityIsRefused() async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority { folder, ctl in
                try await Command.output(of: [ctl, "pki", "init", folder["other"], "--cluster", "test"])
                try await Command.output(of: [
                    ctl, "pki", "issue", "--dir", folder["other"], "--role", "client", "--name", "worker-1",
                ])
                try await Self.withPair(folder, echo: echo.port, client: "worker-1", directory: "other", trust: "pki") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    try await eventually("the server to refuse the certificate") {
                        try pair.server.log.contains("handshake failed") ? true : nil
                    }
                    #expect(try await pair.serverAdmin.status()["clients"].int == 0)
                }
            }
            await echo.stop()
        }

        @Test func aServersCertificateMakesNoClient() async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority { folder, ctl in
                try await Self.issue(ctl, folder, "server", "worker-1")
                try await Self.withPair(folder, echo: echo.port, client: "worker-1", role: "server") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    try await eventually("the server to say what is wrong with the certificate") {
                        try pair.server.log.contains("expected a client certificate, got a server certificate") ? true : nil
                    }
                    #expect(try await pair.serverAdmin.status()["clients"].int == 0)
                }
            }
            await echo.stop()
        }

        /// Established links outlive their certificates, so only the log and the metrics can warn in time.
        @Test func bothEndsSayThatTheirCertificatesEndSoon() async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority(days: 20) { folder, ctl in
                try await Self.issue(ctl, folder, "client", "worker-1", days: 20)
                try await Self.withPair(folder, echo: echo.port, client: "worker-1") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    try await pair.whenReady()
                    for (program, admin) in [(try pair.server, pair.serverAdmin), (try pair.client, pair.clientAdmin)] {
                        try await eventually("a warning at start") { program.warnings == 1 ? true : nil }
                        #expect(try await admin.ctl("reload").end == .exit(0))
                        #expect(program.warnings == 2, "expected another at the reload: \(program.tail)")
                        let metric = "gotunnel_certificate_expiry_timestamp_seconds"
                        let own = try await admin.requiredMetric("\(metric){which=\"own\"}")
                        let days = (own - Date().timeIntervalSince1970) / 86_400
                        #expect(days > 19 && days < 20.1, "expected the end in 20 days, not in \(days)")
                        #expect(try await admin.requiredMetric("\(metric){which=\"authority\"}") > own)
                    }
                }
            }
            await echo.stop()
        }

        @Test(arguments: ["deny_serials", "deny_names", "client_ca", "the client's deny_names"])
        func aReloadRevokes(by way: String) async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority { folder, ctl in
                try await Self.issue(ctl, folder, "client", "worker-1")
                try await Self.withPair(folder, echo: echo.port, client: "worker-1") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    try await pair.whenReady()
                    let stream = try await TestConnection.connect(port: try pair.forward("one"))
                    let isClient = way.hasPrefix("the client")
                    let (file, admin) = isClient ? ("client.yaml", pair.clientAdmin) : ("server.yaml", pair.serverAdmin)
                    let text = pair.folder.read(file)
                    func reload(adding keys: String) async throws -> String {
                        try pair.folder.write(file, text.replacing("tls: {", with: "tls: {\(keys)"))
                        return try await admin.ctl("reload").output
                    }
                    #expect(try await reload(adding: "deny_names: [other], ").contains("deny_names: changed, applied"))
                    try await stream.write("a")
                    #expect(try await stream.readText(1) == "a")

                    let serial = try #require(try pair.server.log.firstMatch(of: /serial=([0-9a-f]+)/)).1
                    if way == "client_ca" {
                        try await Command.output(of: [ctl, "pki", "init", folder["other"], "--cluster", "test"])
                        try folder.write("pki/ca.crt", folder.read("other/ca.crt"))
                    }
                    let keys =
                        way == "client_ca"
                        ? "" : way == "deny_serials" ? "deny_serials: [\(serial)], " : "deny_names: [\"*-1\"], "
                    #expect(
                        try await reload(adding: keys).contains(".tls.\(isClient ? "deny_names" : way): changed, applied"))
                    #expect(try await stream.ending() == .reset)
                    let refusing = isClient ? try pair.client : try pair.server
                    try await eventually("the next link to be refused") {
                        refusing.logLines.contains {
                            $0.contains(isClient ? "cannot reach server" : "handshake failed") && $0.contains("the certificate")
                        }
                    }
                }
            }
            await echo.stop()
        }

        @Test(arguments: [["ed25519"], ["ec", "-pkeyopt", "ec_paramgen_curve:P-521"], ["rsa:2048"]])
        func keysOfOtherKindsLink(kind: [String]) async throws {
            let echo = try await TestServer.echo()
            try await Self.withAuthority { folder, _ in
                for (role, name) in [("server", "controller-1"), ("client", "worker-1")] {
                    let (pki, file) = (folder["pki"], folder["pki/\(role)-\(name)"])
                    let extensions = [
                        "basicConstraints=critical,CA:FALSE", "extendedKeyUsage=\(role)Auth",
                        "subjectAltName=URI:gotunnel://test/\(role)/\(name)",
                    ]
                    let files = [
                        "-keyout", "\(file).key", "-out", "\(file).crt", "-CA", "\(pki)/ca.crt", "-CAkey", "\(pki)/ca.key",
                    ]
                    let request = ["req", "-x509", "-nodes", "-subj", "/CN=\(name)", "-newkey"] + kind
                    try await Command.output(
                        of: [Programs.installed("openssl")] + request + files + extensions.flatMap { ["-addext", $0] })
                }
                try await Self.withPair(folder, echo: echo.port, client: "worker-1") { pair in
                    try await pair.startServer()
                    try pair.startClient()
                    try await pair.whenReady()
                }
            }
            await echo.stop()
        }

        // MARK: Helpers

        private static func withAuthority(
            days: Int = 825, _ body: (TemporaryFolder, String) async throws -> Void
        ) async throws {
            try await TemporaryFolder.with { folder in
                let ctl = try Programs.ctl
                try await Command.output(of: [ctl, "pki", "init", folder["pki"], "--cluster", "test"])
                try await Command.output(of: [
                    ctl, "pki", "issue", "--dir", folder["pki"], "--role", "server", "--name", "controller-1",
                    "--host", "127.0.0.1", "--days", "\(days)",
                ])
                let again = try await Command.result(of: [ctl, "pki", "init", folder["pki"], "--cluster", "test"])
                #expect(again.end == .exit(78), "expected an authority not to be overwritten: \(again)")
                try await body(folder, ctl)
            }
        }

        private static func issue(
            _ ctl: String, _ folder: TemporaryFolder, _ role: String, _ name: String, days: Int = 825
        ) async throws {
            try await Command.output(of: [
                ctl, "pki", "issue", "--dir", folder["pki"], "--role", role, "--name", name, "--days", "\(days)",
            ])
        }

        /// A pair, not started, whose server trusts `pki` and whose client presents a certificate from `directory`.
        private static func withPair(
            _ folder: TemporaryFolder, echo: Int, client: String, role: String = "client", directory: String = "pki",
            trust: String? = nil, _ body: (TunnelPair) async throws -> Void
        ) async throws {
            let (pki, own) = (folder["pki"], folder[directory])
            let setup = TunnelSetup(
                services: ["one": echo], exposures: ["web": echo],
                server: """
                    tls: {certificate: "\(pki)/server-controller-1.crt", key: "\(pki)/server-controller-1.key", client_ca: "\(pki)/ca.crt"}
                    """,
                client: """
                    tls: {certificate: "\(own)/\(role)-\(client).crt", key: "\(own)/\(role)-\(client).key", ca: "\(pki)/ca.crt"}
                    """)
            try await TunnelPair.with(setup, waits: false, body)
        }

    }
}

extension ChildProcess {
    /// The number of certificate expiry warnings.
    fileprivate var warnings: Int { self.logLines.count { $0.contains("certificate expires soon") } }
}
