import TestKit
import Testing

extension Integration {
    /// `gotunnelctl config check` reports "valid" only for a configuration that would start.
    @Suite struct ConfigCheckTests {
        @Test(arguments: [
            ("token: short", "this token is weak"), ("token: gt1_0a1b2c3d_\(sampleToken.dropLast())", "copy it again in full"),
            ("tokens: [{id: a, token: \(sampleToken)}, {id: b, token: \(sampleToken)}]", "is listed twice"),
            ("tls: {client_ca: \"${HERE}/c.yaml\"}", "does not consist of certificates"),
            ("token: \(sampleToken), addr: \"192.0.2.1:17000\"", "this machine has no such address"),
        ])
        func whatWouldNotStartIsRefused(keys: String, says: String) async throws {
            try await TemporaryFolder.with { folder in
                let path = try folder.write("c.yaml", "server: {name: a, state_dir: \"${HERE}/state\", \(keys)}\n")
                let result = try await Command.result(
                    of: [Programs.ctl, "config", "check", path], environment: ["HERE": folder.path])
                #expect(result.end == .exit(78) && result.output == "", "\(result)")
                #expect(
                    result.errorLines.count == 1 && result.errors.hasPrefix(path) && result.errors.contains(says), "\(result)")
                #expect(!folder.has("state"))
            }
        }

        @Test(.needsMounting) func theFilesOfTheUnitsAreFoundWithTheirCredentials() async throws {
            try await TemporaryFolder.with { folder in
                try folder.makeFolder("gotunnel/secrets")
                try folder.write("gotunnel/secrets/token", sampleToken, mode: 0o644)
                let common = "name: a, token_file: $CREDENTIALS_DIRECTORY/secret_token, state_dir: \"\(folder["state"])\""
                try folder.write("gotunnel/server.yaml", "server: {\(common)}\n")
                try folder.write("gotunnel/client.yaml", "client: {\(common), server_addr: \"a:1\"}\n")
                let script = "mount --bind \"$1\" /etc && cd / && exec \"$2\" config check"
                let output = try await Command.output(of: [
                    Programs.installed("unshare"), "--mount", "sh", "-c", script, "sh", folder.path, try Programs.ctl,
                ])
                #expect(output == "/etc/gotunnel/client.yaml: valid (client)\n/etc/gotunnel/server.yaml: valid (server)\n")
                #expect(!folder.has("state"))
            }
        }

        @Test func aTokenThatIsAppendedCountsAfterAReload() async throws {
            try await TunnelPair.with(waits: false) { pair in
                let (tokens, own) = (pair.folder["tokens"], pair.folder["own"])
                try pair.folder.write("tokens", "\(otherToken) worker-2")
                try pair.writeServer(TunnelSetup(server: "tokens_file: \"\(tokens)\""))
                try pair.writeClient(TunnelSetup(client: "token_file: \"\(own)\""))
                try await pair.startServer()
                try await Command.output(of: [
                    Programs.ctl, "token", "new", "--client", "worker-1", "--append", tokens, "--output", own,
                ])
                #expect(try await pair.serverAdmin.ctl("reload").output.contains("server.tokens: changed, applied"))
                try pair.startClient()
                try await pair.whenReady()
                let list = try await Command.output(of: [Programs.ctl, "token", "list", "--config", pair.serverConfig])
                #expect(list.contains("worker-1") && list.contains("worker-2"))
            }
        }
    }
}
