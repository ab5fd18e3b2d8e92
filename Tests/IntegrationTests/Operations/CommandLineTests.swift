import TestKit
import Testing

extension Integration {
    /// The programs' informational output and usage errors.
    @Suite struct CommandLineTests {
        private static let commands: [[String]] = [
            ["gotunnel-server"], ["gotunnel-client"], ["gotunnelctl"], ["gotunnelctl", "status"], ["gotunnelctl", "peers"],
            ["gotunnelctl", "clients"], ["gotunnelctl", "exposures"], ["gotunnelctl", "streams"], ["gotunnelctl", "leader"],
            ["gotunnelctl", "drain"], ["gotunnelctl", "undrain"], ["gotunnelctl", "reload"], ["gotunnelctl", "evict"],
            ["gotunnelctl", "upgrade"], ["gotunnelctl", "stop"], ["gotunnelctl", "release"], ["gotunnelctl", "dashboard"],
            ["gotunnelctl", "move"], ["gotunnelctl", "token"], ["gotunnelctl", "token", "new"], ["gotunnelctl", "token", "list"],
            ["gotunnelctl", "pki"], ["gotunnelctl", "pki", "init"], ["gotunnelctl", "pki", "issue"], ["gotunnelctl", "config"],
            ["gotunnelctl", "config", "check"], ["gotunnelctl", "config", "example"], ["gotunnelctl", "config", "migrate"],
            ["gotunnelctl", "workers"], ["gotunnelctl", "expose"], ["gotunnelctl", "forward"], ["gotunnelctl", "connect"],
            ["gotunnelctl", "ping"], ["gotunnelctl", "routes"], ["gotunnelctl", "service", "add"],
            ["gotunnelctl", "service", "remove"],
        ]
        private static let chaosCommands = [
            "run", "continuity", "cluster", "upgrade", "simulate", "apiserver", "load", "fleet", "traffic", "backend",
        ].map { ["gotunnel-chaos", $0] }

        @Test(arguments: commands)
        func helpFitsATerminal(_ command: [String]) async throws {
            let text = try await Command.output(of: [Programs.ours(command[0])] + command.dropFirst() + ["--help"])
            #expect(text.contains("USAGE: \(command.joined(separator: " "))"))
            let long = text.split(separator: "\n").filter { $0.count > 80 }.map(String.init)
            #expect(long == [], "expected no line of more than 80 columns in the help of \(command)")
        }

        @Test func helpOpensWithTheQuickStartAndTenCommands() async throws {
            let text = try await Command.output(of: [Programs.ctl, "--help"])
            let paragraphs = text.split(separator: "\n\n")
            #expect(paragraphs[1].hasPrefix("Quick start"))
            let first = try #require(paragraphs.first { $0.contains("SUBCOMMANDS:") })
            #expect(first.matches(of: /\n  [a-z]/).count == 10 && first.contains("\n  nodes "))
            #expect(paragraphs.last?.hasPrefix("Exit codes") ?? false)
        }

        /// The terminal wraps an overlong line a second time, which leaves a word on a line of its own.
        @Test(arguments: commands + chaosCommands)
        func helpBreaksLinesOnlyWhereTheyAreFull(_ command: [String]) async throws {
            let text = try await Command.output(of: [Programs.ours(command[0])] + command.dropFirst() + ["--help"])
            let lines = text.split(separator: "\n", omittingEmptySubsequences: false).prefix { !$0.hasPrefix("USAGE: ") }
            let broken = zip(lines, lines.dropFirst()).filter { line, next in
                guard !line.hasPrefix("  c1#"), !line.hasPrefix("  w1#"), let end = line.last, !next.isEmpty, !".:".contains(end)
                else { return false }
                return line.count + 1 + next.prefix { $0 != " " }.count <= 76
            }
            #expect(broken.isEmpty, "\(broken.map(\.0)) in the help of \(command)")
        }

        @Test(arguments: ["gotunnel-server", "gotunnel-client", "gotunnelctl"])
        func versionIsThatOfTheOthers(_ program: String) async throws {
            let text = try await Command.output(of: [Programs.ours(program), "--version"])
            let version = text.prefix { !$0.isNewline }.split(whereSeparator: \.isWhitespace).last.map(String.init) ?? ""
            #expect(version.split(separator: ".").count == 3, "expected a version such as 0.1.0, got \(text)")
            let server = try await Command.output(of: [Programs.server, "--version"])
            #expect(server.contains(version))
        }

        @Test(arguments: [
            ["gotunnel-server", "--nope"], ["gotunnel-client", "--nope"], ["gotunnel-server", "nope"],
            ["gotunnel-client", "--config"],
            ["gotunnelctl", "--nope"], ["gotunnelctl", "evict"],
            ["gotunnelctl", "status", "--interval", "0"], ["gotunnelctl", "release", "0"],
            ["gotunnelctl", "pki", "issue", "--role", "king"], ["gotunnelctl", "token", "new", "--client", "not a name"],
        ])
        func wrongUsageExits64(_ command: [String]) async throws {
            let result = try await Command.result(of: [Programs.ours(command[0])] + Array(command.dropFirst()))
            #expect(result.end == .exit(64), "\(result)")
            #expect(result.output.isEmpty)
            #expect(result.errors.contains("Error: ") && result.errors.contains("--help"), "\(result)")
        }

        @Test(arguments: [
            ("nope", #""nope"; see gotunnelctl --help"#),
            ("get nodes", #""get"; gotunnelctl nodes lists every machine"#),
            ("endpoint health", #""endpoint"; gotunnelctl doctor checks this machine and its paths"#),
            ("add w3", #""add"; gotunnelctl invite NAME adds a machine; see also service add and cluster add"#),
            ("stauts", #""stauts"; did you mean gotunnelctl status?"#),
            ("--json Workers", #""Workers"; did you mean gotunnelctl workers?"#),
            ("enrol list", #""enrol"; did you mean gotunnelctl enrolment?"#),
            ("enrollment exprot f", #""exprot"; did you mean gotunnelctl enrollment export?"#),
            ("rotate-secret", #""rotate-secret"; did you mean gotunnelctl cluster rotate-secret?"#),
            ("service rm web", #""rm"; gotunnelctl service has list, add, remove"#),
        ])
        func aMistypedSubcommandGetsASuggestion(line: String, advice: String) async throws {
            let result = try await Command.result(of: [Programs.ctl] + line.split(separator: " ").map(String.init))
            #expect(result.end == .exit(64))
            #expect(result.errorLines == ["gotunnelctl: unknown subcommand \(advice)"])
        }

        @Test(arguments: [
            ("status --interval 2d", "--interval: expected a duration from 100ms to 24h, found \"2d\"; write --interval 24h"),
            ("doctor --timeout soon", "--timeout: expected a duration from 100ms to 10m, found \"soon\"; use a value such as 5s"),
            ("invite w1 --ttl 30", "--ttl: 30 has no unit; write one of 30ms, 30s, 30m, 30h, 30d"),
            ("pki issue --dir d --role client --name w1 --days 36h", "found \"36h\"; use a value such as 90"),
            ("nodes -o json", "for JSON, pass --json"), ("list", "gotunnelctl nodes lists"), ("update", "gotunnelctl upgrade"),
            ("backup", "as in gotunnelctl backup /var/backups/gotunnel --keep 14"),
            ("join gtj1_AA13 -b3JrZXI", "run gotunnelctl join alone and paste it"),
            ("connect w1 ssh --listen 0.0.0.0:8080", "expected a port of 127.0.0.1"),
        ])
        func aRejectedOptionIsExplained(line: String, reason: String) async throws {
            let result = try await Command.result(of: [Programs.ctl] + line.split(separator: " ").map(String.init))
            #expect(result.end == .exit(64))
            #expect(result.errors.contains(reason), "\(result)")
        }

        @Test(arguments: [
            "status --interval 500ms", "status --interval 1e1", "invite w1 --ttl 2d --ephemeral 5min",
            "ssh -l ops -4 -- w1 true",
        ])
        func optionsAreTakenAsTyped(line: String) async throws {
            try await TemporaryFolder.with { folder in
                let command: [String] = [try Programs.ctl, "--socket", folder["none.sock"]]
                let result = try await Command.result(of: command + line.split(separator: " ").map(String.init))
                #expect(result.errors.contains(folder["none.sock"]), "expected it to get as far as the socket: \(result)")
            }
        }

        @Test func ctlWithoutADaemonExits69() async throws {
            try await TemporaryFolder.with { folder in
                for command in ["status", "clients", "exposures", "streams", "drain", "undrain", "reload"] {
                    let result = try await Command.result(of: [Programs.ctl, command, "--socket", folder["none.sock"]])
                    #expect(result.end == .exit(69), "\(command): \(result)")
                    #expect(result.errorLines.count == 1 && result.errors.contains(folder["none.sock"]), "\(command): \(result)")
                }
            }
        }

        /// Its configuration examples can be pasted into a configuration.
        @Test func aNewTokenIsNamedAsAConfigurationReadsIt() async throws {
            try await TemporaryFolder.with { folder in
                let path = folder["\u{201E}töken\" x"]
                let result = try await Command.result(of: [
                    Programs.ctl, "token", "new", "--client", "worker-1", "--output", path,
                ])
                #expect(result.end == .exit(0), "\(result)")
                let entry = try #require(result.errorLines.last { $0.contains("token_file") })
                let server = try folder.write(
                    "server.yaml", "server:\n  addr: \"127.0.0.1:1\"\n  state_dir: \"\(folder["s"])\"\n  tokens:\n\(entry)\n")
                #expect(try await Command.output(of: [Programs.server, "--config", server, "--check"]) == "\(server): ok\n")
            }
        }

        @Test func checkSaysOkAndStartsNothing() async throws {
            try await TemporaryFolder.with { folder in
                let port = try Ports.free()
                try folder.write("token", sampleToken)
                let server = try folder.write(
                    "server.yaml",
                    """
                    server:
                      name: controller-1
                      addr: "127.0.0.1:\(port)"
                      tokens: [{id: one, token_file: "\(folder["token"])", clients: [worker-1]}]
                      state_dir: "\(folder["ss"])"
                      admin: {socket: "\(folder["s.sock"])"}
                    """)
                let client = try folder.write(
                    "client.yaml",
                    """
                    client:
                      name: worker-1
                      token_file: "\(folder["token"])"
                      server_addrs: ["127.0.0.1:\(port)"]
                      state_dir: "\(folder["cs"])"
                      admin: {socket: "\(folder["c.sock"])"}
                    """)
                #expect(try await Command.output(of: [Programs.server, "--config", server, "--check"]) == "\(server): ok\n")
                #expect(try await Command.output(of: [Programs.client, "--config", client, "--check"]) == "\(client): ok\n")
                for name in ["ss", "cs", "s.sock", "c.sock"] { #expect(!folder.has(name), "expected no \(name) after --check") }
            }
        }

        @Test func theConfigurationIsFoundByTheEnvironment() async throws {
            try await TemporaryFolder.with { folder in
                let path = try folder.write("c.yaml", "server: {token: \(sampleToken), name: a, addr: \"127.0.0.1:17000\"}\n")
                let result = try await Command.result(of: [Programs.server, "--check"], environment: ["GOTUNNEL_CONFIG": path])
                #expect(result.end == .exit(0) && result.output.hasSuffix("\(path): ok\n"), "\(result)")
                let missing = try await Command.result(of: [Programs.server, "--check", "--config", folder["none.yaml"]])
                #expect(missing.end == .exit(78))
                #expect(
                    missing.errorLines == [
                        "\(folder["none.yaml"]): cannot be read: no such file; create it or fix the path"
                    ])
            }
        }
    }
}
