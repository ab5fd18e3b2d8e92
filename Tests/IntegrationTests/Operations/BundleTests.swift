import Foundation
import Identity
import TestKit
import Testing

extension Integration {
    @Suite struct BundleTests {
        /// Each of these is a secret, and none has a shape that would give it away.
        private static let words: [String] = [
            "inline", "listed", "admin", "etcd", "hook", "proxy", "header", "headerfile", "front", "variable",
            "ambient", "kube", "comment", "health", "misplaced", "unknown",
        ].map { "Hush\($0)Hush" }

        /// As it is, in hexadecimal, and in both kinds of base64 at each alignment.
        private static func encodings(of secret: String) -> [String] {
            let bytes: [UInt8] = Array(secret.utf8)
            let base64: [String] = (0..<3).map { String(Data(bytes.dropFirst($0)).base64EncodedString().dropLast(4)) }
            let hex: String = bytes.map { String(format: "%02x", $0) }.joined()
            return [secret, hex] + base64 + base64.map { $0.replacing("+", with: "-").replacing("/", with: "_") }
        }

        @Test func aBundleHasWhatAReportNeedsAndNoSecret() async throws {
            try await TunnelPair.with(waits: false) { pair in
                let folder: TemporaryFolder = pair.folder
                let pki = PKIDirectory(folder["pki"])
                try pki.initialise(cluster: "test", at: Date())
                let files = try pki.issue(role: .server, name: TunnelPair.serverName, hostNames: [], at: Date(), validDays: 90)
                let token: String = try await Self.ctl("token", "new").trimmingCharacters(in: .newlines)
                let closed: String = "127.0.0.1:\(try Ports.free())"
                let kubeconfig: String = """
                    current-context: c
                    contexts: [{name: c, context: {cluster: c, user: u}}]
                    clusters: [{name: c, cluster: {server: "https://\(closed)"}}]
                    users: [{name: u, user: {token: HushkubeHush}}]
                    """
                let server: String = """
                    allow_weak_token: true  # HushcommentHush
                    tokens:
                      - {id: a, token: HushinlineHush, clients: [a]}
                      - {id: b, token_file: \(try folder.write("b", "HushlistedHush")), clients: [b]}
                      - {id: c, token: \(token), clients: [c]}
                    tls: {certificate: \(files.certificate), key: \(files.key)}
                    kubernetes: {kubeconfig: \(try folder.write("kubeconfig", kubeconfig))}
                    cluster:
                      peers: ["127.0.0.1:\(pair.linkPort)"]
                      advertise: "127.0.0.1:\(pair.linkPort)"
                      secret: "\(otherToken)"
                      etcd: {user: u, password: HushetcdHush}
                      on_leader: [/bin/echo, HushhookHush]
                    """
                try pair.writeServer(TunnelSetup(server: server))
                try await pair.startServer()
                let socket: String = pair.serverAdmin.socket
                let invitation: String = try await eventually("an invitation") {
                    try JSON(await Self.ctl("invite", "w9", "--json", "--socket", socket))["invitation"].text
                }
                let settings: String = """
                    # HushcommentHush
                    services: {web: {targets: ["\(closed)"], health: {type: http, path: "/?key=HushhealthHush"}}}
                    """
                try await Self.ctl("settings", "apply", try folder.write("settings", settings), "--yes", "--socket", socket)

                // The hook runs only an election timeout after the election.
                try await eventually("the hook in the log") { try pair.server.log.contains("hook has run") }

                // The reload fails, and logs an error that quotes the file.
                try pair.writeServer(TunnelSetup(server: server + "\ndial_timeout: HushmisplacedHush"))
                pair.deployment.signal("server", SIGHUP)
                try await eventually("the error in the log") { try pair.server.log.contains("HushmisplacedHush") }
                try pair.writeServer(TunnelSetup(server: server))

                let client: String = """
                    client:
                      name: w1
                      allow_weak_token: true
                      token: "${SECRET}"
                      server_addrs: ["wss://\(closed)/HushfrontHush"]
                      proxy: "http://me:HushproxyHush@\(closed)"
                      websocket_headers: {A: HushheaderHush, B: {file: \(try folder.write("header", "HushheaderfileHush"))}}
                      admin: {socket: \(folder["none.sock"]), addr: "\(closed)", password: HushadminHush}
                    """
                let configurations: [String] = [
                    pair.serverConfig, try folder.write("w1.yaml", client),
                    try folder.write("wrong.yaml", client + "\n  links: HushmisplacedHush\n  HushunknownHush: 1"),
                    try folder.write("broken.yaml", "client: {token: HushinlineHush"),
                ]
                var text: String = ""
                for configuration in configurations {
                    let command: [String] = ["doctor", "--timeout=1", "--config", configuration, "--bundle", folder["bundle"]]
                    _ = try await Command.result(
                        of: [Programs.ctl] + command,
                        environment: ["SECRET": "HushvariableHush", "HTTPS_PROXY": "http://me:HushambientHush@\(closed)"])
                    #expect(try TemporaryFolder.mode(of: folder["bundle"]) == 0o600)
                    text += folder.read("bundle")
                }

                let key: [String] = readFile(files.key).split(separator: "\n").filter { $0.count > 30 }.map(String.init)
                let secrets: [String] = Self.words + key + [token, invitation, otherToken].map { String($0.suffix(40)) }
                #expect(secrets.flatMap(Self.encodings).filter { text.lowercased().contains($0.lowercased()) } == [])
                let wanted: [String] = [
                    "gotunnelctl 0.", "server.cluster.secret: <withheld>", "services.web.targets[]: \(closed)", "hook has run",
                    "change: + services.web.targets[]: \(closed)", "request: /v1/enrolment/invite", "FAULT", "wrong.yaml:9",
                    "== ip -4 rule", "== nft list ruleset",
                ]
                #expect(wanted.filter { !text.contains($0) } == [], "\(text)")
            }
        }

        @discardableResult
        private static func ctl(_ arguments: String...) async throws -> String {
            try await Command.output(of: [Programs.ctl] + arguments)
        }
    }
}
