import Settings
import Support
import Testing

/// Files as people, templates and editors write them.
@Suite struct EverydayInputTests {
    private static let serverHead = "server:\n  token: \(strongToken)\n"
    private static let clientHead = "client:\n  token: \(strongToken)\n"

    private func checked(_ files: MemoryFiles, _ environment: [String: String] = [:]) -> [String] {
        do {
            return try SettingsLoader.check(path: "c.yaml", in: configEnvironment(environment, files: files)).notices.map(
                \.rendered)
        } catch {
            return error.lines
        }
    }

    @Test func valuesOfOtherTools() throws {
        let settings = try client(
            Self.clientHead + """
                  server_addr: "tunnel.example.org.:17000"
                  local_ports: ["22"]
                  remote_port: "10086"
                  low_latency: "false"
                  dial_timeout: 1m30s
                  limits: {memory_budget: 1Gi}
                """)
        #expect(settings.servers.map(\.description) == ["tunnel.example.org.:17000"])
        #expect(settings.exposures.map(\.remotePort) == [10_086] && !settings.isLowLatency)
        #expect(settings.dialTimeout == .seconds(90) && settings.memoryBudget == 1 << 30)
    }

    @Test func emptyDocumentsBlockScalarsAndMerges() throws {
        let settings = try server(
            """
            ---
            # Source: a template
            ---
            server:
              token: |
                \(strongToken)
              services:
                a: &base {targets: ["127.0.0.1:6443"], hedge_dial: true}
                b: {<<: *base, targets: ["127.0.0.1:6444"]}
            ---

            """)
        #expect(settings.tokens.map(\.source) == [.inline(Secret(strongToken))])
        #expect(settings.services.last?.targets.map(\.hostPort?.port) == [6_444] && settings.services.last?.hedgeDial == true)
    }

    @Test func encodingsOfWindows() throws {
        func utf16(_ text: String) -> [UInt8] { text.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] } }
        var files = MemoryFiles(["/bom": "\u{feff}\(strongToken)\r\n"])
        files.files["/wide"] = FileContents(bytes: utf16("\u{feff}\(strongToken)\r\n"), mode: 0o600)
        files.files["c.yaml"] = FileContents(bytes: utf16("\u{feff}server:\r\n  token_file: /wide\r\n"), mode: 0o600)
        for path in ["/bom", "/wide"] {
            #expect(try SecretSource.file(path).read(in: configEnvironment(files: files)) == Secret(strongToken))
        }
        #expect(checked(files) == [])
        files.files["c.yaml"] = FileContents(bytes: utf16("server: {}"), mode: 0o600)
        #expect(checked(files).first?.hasSuffix("save it as UTF-8") == true)
        files.files["/latin1"] = FileContents(bytes: Array(strongToken.utf8) + [0xE9], mode: 0o600)
        let error = #expect(throws: SecretError.self) {
            try SecretSource.file("/latin1").read(in: configEnvironment(files: files))
        }
        #expect(error?.description == "/latin1 is not UTF-8 text; save it as UTF-8")
    }

    @Test(arguments: [
        InvalidLine("server_addr: \"a:1,b:2\"", "write server_addrs: [\"a:1\", \"b:2\"]"),
        InvalidLine("server_addrs: a:1, b:2", "write server_addrs: [\"a:1\", \"b:2\"]"),
        InvalidLine("server_addr: \"a, b\"", "write server_addrs: [\"a\", \"b\"]"),
        InvalidLine("server_addrs: [[::1]:17000]", "put an IPv6 address in quotes: [\"[::1]:17000\"]"),
        InvalidLine("server_addrs: [${SERVER}]", "put a value with a variable in quotes, as in \"${NAME}\""),
        InvalidLine("dial_timeout: 2M", "write dial_timeout: 2m"),
        InvalidLine("replay_buffer: 2Gi", "write replay_buffer: 1GiB"),
        InvalidLine("low_latency: No", "write low_latency: false"),
        InvalidLine("local_ports: 8080", "write local_ports: [8080]"),
    ])
    func adviceKeepsTheValue(_ invalid: InvalidLine) {
        let lines = problems(
            Self.clientHead + "  \(invalid.yaml)\n" + (invalid.yaml.hasPrefix("server_") ? "" : "  server_addr: a:1\n"))
        #expect(lines.count == 1 && lines.first?.hasSuffix("; \(invalid.message)") == true, "\(lines)")
    }

    @Test(arguments: [
        InvalidLine("\u{a0}\u{a0}name: a", "the line contains a no-break space (U+00A0); replace it with an ordinary space"),
        InvalidLine(
            "  state_dir: \u{201c}/var/lib/a\u{201d}", "the line contains a typographic quote (U+201C); use straight quotes (\")"),
        InvalidLine("  name: \u{ff41}", "the line contains a full-width character (U+FF41); type it in ASCII"),
        InvalidLine("```", "not valid YAML: found character that cannot start any token; remove the Markdown code fences (```)"),
        InvalidLine("  addr: \"a:1\u{200b}\"", "server.addr: the value contains an invisible character (U+200B); remove it"),
    ])
    func pastedCharactersAreNamed(_ invalid: InvalidLine) {
        #expect(problems(Self.serverHead + invalid.yaml) == ["config.yaml:3: \(invalid.message)"])
    }

    @Test func commentsAndPathsMayHoldThem() {
        #expect(problems(Self.serverHead + "  state_dir: /home/o\u{2019}brien # \u{201c}a\u{a0}b\u{201d}\n") == [])
    }

    @Test func variablesAreExpandedEverywhereButInHooks() throws {
        let environment = ["T": "\(strongToken)\n", "S": otherToken, "PORT": "17001", "HOME": "/home/a", "N": "7"]
        let settings = try server(
            """
            server:
              name: ${HOSTNAME}
              token: ${T}
              addr: "${IP:-127.0.0.1}:${PORT}"
              state_dir: ~/$${N}/${N}
              limits: {clients: "${N}"}
              egress: {socket: ~/egress.sock}
              cluster: {peers: ["a:${PORT}"], secret: "${S}", on_leader: [sh, -c, "echo ${GOTUNNEL_TERM} $${N}", ~/x]}
            """, in: configEnvironment(environment))
        #expect(settings.name == "node-1" && settings.address.description == "127.0.0.1:17001" && settings.limits.clients == 7)
        #expect(settings.tokens.map(\.source) == [.inline(Secret(strongToken))])
        #expect(settings.stateDirectory == "/home/a/${N}/7" && settings.egress?.listeners.socket == "/home/a/egress.sock")
        #expect(settings.cluster?.secrets == [.inline(Secret(otherToken))])
        #expect(settings.cluster?.onLeader == ["sh", "-c", "echo ${GOTUNNEL_TERM} $${N}", "~/x"])
    }

    @Test(arguments: [
        InvalidLine("state_dir: ${NONE}/a", "server.state_dir: $NONE is not set, or empty; set it, or write the value here"),
        InvalidLine("state_dir: ${EMPTY}/a", "server.state_dir: $EMPTY is not set, or empty; set it, or write the value here"),
        InvalidLine("state_dir: ~/a", "server.state_dir: $HOME is not set, or empty; set it, or write the value here"),
        InvalidLine("state_dir: ~alice/a", "server.state_dir: ~USER is not expanded; write the absolute path"),
        InvalidLine("state_dir: $HOME/a", "server.state_dir: only variables in braces are expanded; write ${HOME}"),
        InvalidLine("name: $(NODE)", "server.name: only variables in braces are expanded; write ${NODE}"),
        InvalidLine(
            "name: ${A",
            "server.name: ${ does not start a valid variable; write ${NAME} or ${NAME:-default}, or $${ for the text ${"),
        InvalidLine(
            "admin: {addr: \"${HOST}\"}", "server.admin.addr: \"a\": it has no port (from \"${HOST}\"); write addr: \"a:17080\""),
    ])
    func variablesThatCannotBeExpanded(_ invalid: InvalidLine) {
        let lines = problems(Self.serverHead + "  \(invalid.yaml)\n", in: configEnvironment(["EMPTY": "", "HOST": "a"]))
        #expect(lines == ["config.yaml:3: \(invalid.message)"])
    }

    @Test func theOtherProcessHasVariablesOfItsOwn() throws {
        let files = MemoryFiles(["c.yaml": Self.serverHead + "client: {token: \"${T}\", server_addrs: [\"${S}\"]}\n"])
        _ = try SettingsLoader.loadServer(path: "c.yaml", in: configEnvironment(files: files))
        #expect(checked(files).count == 2)
    }

    @Test func stateThatLiesUnderTheLiteralNameStaysInUse() throws {
        let around = configEnvironment(["HOME": "/home/a"], files: MemoryFiles(["~/gotunnel/installation-id": ""]))
        #expect(try server(Self.serverHead + "  state_dir: ~/gotunnel\n", in: around).stateDirectory == "~/gotunnel")
    }

    @Test func migrationKeepsVariables() throws {
        let outcome = try ConfigMigration.migrate(
            text: "server:\n  token: ${T}\n", name: "c.yaml", in: configEnvironment(["T": strongToken]))
        #expect(outcome.yaml.contains("token: \"${T}\"") && !outcome.yaml.contains(strongToken))
    }

    @Test(arguments: [
        ("clients:\n  # a: {services: []}", "server.clients"), ("clients:\n    a:\n  #   services: []", "server.clients.a"),
        ("tokens:\n  - id: a\n    token: \(otherToken)\n    clients:\n    # - a", "server.tokens[0].clients"),
    ])
    func commentingOutARuleOpensNothing(yaml: String, key: String) {
        let lines = problems("server:\n  \(yaml)\n", in: configEnvironment(["GOTUNNEL_TOKEN": strongToken]))
        #expect(lines.count == 1 && lines.first?.contains(": \(key): it has no value; ") == true, "\(lines)")
    }

    @Test func emptyRulesThatDenyStayValid() throws {
        #expect(try server(Self.serverHead + "  clients: {}\n").clients == [])
        let policy = try server(Self.serverHead + "  clients:\n    a:\n      services: []\n      exposures:\n").clients?.first
        #expect(policy?.services == [] && policy?.exposures == [])
    }

    @Test(arguments: [(UInt32(0o440), false, true), (0o640, true, true), (0o640, false, false), (0o444, true, false)])
    func aSecretMayBelongToAGroup(mode: UInt32, isAssigned: Bool, isAccepted: Bool) {
        var files = MemoryFiles(["c.yaml": "server: {token_file: /t}"])
        files.files["/t"] = FileContents(bytes: Array(strongToken.utf8), mode: mode, isAssignedToGroup: isAssigned)
        #expect(checked(files).isEmpty == isAccepted)
    }

    @Test func aCheckSaysWhatAStartWouldSay() {
        func lines(_ text: String) -> String { checked(MemoryFiles(["c.yaml": text])).joined(separator: "\n") }
        #expect(lines("server: {token: short, name: a}").hasPrefix("c.yaml:1: server.token: this token is weak; "))
        #expect(
            lines(Self.serverHead + "  allow_weak_token: true\n  cluster: {peers: [\"a:1\"], secret: short}")
                == "c.yaml:4: server.cluster.secret: this secret is weak; generate one with openssl rand -hex 32, the same on all servers"
        )
        let cluster = Self.serverHead + "  cluster:\n    peers: [\"a:1\", \"b:1\", \"c:1\"]\n    secret: \(otherToken)\n"
        #expect(lines(cluster).contains("this server is not among its own peers"))
        #expect(lines(cluster + "    advertise: b:1\n") == "")
    }

    @Test func theFilesOfTheUnitsAreSeenAsTheirServicesSeeThem() throws {
        let names = ["server.yaml", "secrets", "client-edge.yaml", "client.yaml", "server.yaml.bak", "other.yaml"]
        #expect(
            PackageLayout.configurations(among: names).map { $0.dropFirst(14) } == [
                "client-edge.yaml", "client.yaml", "server.yaml",
            ])
        let path = "/etc/gotunnel/server.yaml"
        let files = MemoryFiles(
            [
                path: "server: {token_file: $CREDENTIALS_DIRECTORY/secret_t}", "/etc/gotunnel/secrets": "",
                "/etc/gotunnel/secrets/t": strongToken,
            ],
            mode: 0o644)
        let around = PackageLayout.configEnvironment(of: path, from: configEnvironment(files: files))
        let settings = try #require(try SettingsLoader.check(path: path, in: around).server)
        #expect(
            settings.tokens.map(\.source) == [.file("/etc/gotunnel/secrets/t")]
                && settings.stateDirectory == "/var/lib/gotunnel/server")
    }

    @Test func denyListsAreReadAndChangeWhileRunning() throws {
        let plain = try server("server: {tls: {client_ca: /ca.crt}}")
        let denying = try server(
            "server: {tls: {client_ca: /ca.crt, deny_names: [edge-*], deny_serials: [\"00:4F:0A\", serial=1B]}}")
        #expect(denying.tls?.rules.deniedSerials.map(\.description) == ["4f0a", "1b"])
        let change = SettingsChange.between(plain, denying)
        #expect(change.live == ["server.tls.deny_names", "server.tls.deny_serials"] && change.needsRestart.isEmpty)
        #expect(problems("server: {tls: {client_ca: /ca.crt, deny_serials: [\(strongToken)]}}").count == 1)
        #expect(problems(Self.serverHead + "  tls: {deny_names: [a]}").count == 1)
    }
}
