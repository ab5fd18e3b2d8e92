import Addresses
import Settings
import Support
import Testing

/// Every configuration in the original gotunnel's Kubernetes guide, verbatim after shell substitution.
@Suite struct OriginalConfigTests {
    @Test(arguments: [
        """
        # config.yaml (Controller side)
        server:
          addr: "0.0.0.0:17000"  # Listen on all interfaces, allow public access
          log_level: "info"
          token: "your-very-secure-k8s-token-here"  # Use strong random token
        """,
        """
        # config.yaml (Controller side)
        server:
          addr: "0.0.0.0:17000"
          log_level: "info"
          token: "your-very-secure-k8s-token-here"
        """,
    ])
    func controllerOfBothSolutions(_ text: String) throws {
        let checked = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment())
        let settings = try #require(checked.server)
        #expect(settings.address.description == "0.0.0.0:17000")
        #expect(settings.log.level == .info)
        #expect(settings.tokens == [TokenSettings(source: .inline(Secret("your-very-secure-k8s-token-here")))])
        #expect(settings.services.isEmpty && settings.clients == nil && settings.cluster == nil)
        #expect(settings.exposures.bind.description == "127.0.0.1")
        #expect(
            checked.notices.map(\.rendered) == [
                "config.yaml:2: server: both ends must be this version: clients of the original gotunnel are not supported",
                "config.yaml:2: server: mapped ports listen on 127.0.0.1, not on every address as in the original; "
                    + "exposures: {bind: \"0.0.0.0\"} restores that",
                "config.yaml:5: server.token: this token is weak, and will be rejected at startup: generate one with "
                    + "openssl rand -hex 32 or gotunnelctl token new (the same on both ends), or write allow_weak_token: true",
            ])
    }

    @Test func controllerOfTheDeployment() throws {
        // The guide's heredoc, indented as in its list, after the shell ran openssl.
        let text = """
              server:
                addr: "0.0.0.0:17000"
                log_level: "info"
                token: "\(strongToken)"  # Generate random token
            """
        let checked = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment())
        #expect(checked.server?.tokens.first?.source == .inline(Secret(strongToken)))
        #expect(!checked.notices.contains { $0.text.contains("weak") })
        #expect(checked.notices.count == 2)
    }

    @Test(arguments: [
        """
        # config.yaml (Worker side)
        client:
          name: "k8s-worker-01"  # Node name, recommend using hostname
          token: "your-very-secure-k8s-token-here"  # Must match server
          server_addr: "your-controller-public-ip:17000"  # Controller's public IP
          local_ports: [6443]  # Map kube-apiserver port
        """,
        """
        # config.yaml (Worker side)
        client:
          name: "k8s-worker-01"  # Use hostname or node identifier
          token: "your-very-secure-k8s-token-here"
          server_addr: "your-controller-public-ip:17000"
          local_ports: [6443]  # Map Controller's 6443 to address accessible by Worker
        """,
        """
          # as the deployment's heredoc writes it
          client:
            name: "k8s-worker-01"  # Use hostname
            token: "your-very-secure-k8s-token-here"  # Must match server
            server_addr: "your-controller-public-ip:17000"
            local_ports: [6443]
        """,
    ])
    func workerOfBothSolutionsAndTheDeployment(_ text: String) throws {
        let checked = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment())
        let settings = try #require(checked.client)
        #expect(settings.name == "k8s-worker-01")
        #expect(settings.servers.map(\.description) == ["your-controller-public-ip:17000"])
        #expect(settings.token == .inline(Secret("your-very-secure-k8s-token-here")))
        let target = try #require(HostPort("127.0.0.1:6443"))
        #expect(settings.exposures == [ExposureSettings(name: "port-6443", target: .network(target), remotePort: 10_022)])
        #expect(settings.forwards.isEmpty)
        #expect(
            checked.notices.map(\.rendered) == [
                "config.yaml:2: client: both ends must be this version: a server of the original gotunnel is not supported",
                "config.yaml:2: client: heartbeat_interval, heartbeat_timeout, health_check_interval: shorter by default than the "
                    + "original's 10s, 30s and 30s",
                "config.yaml:4: client.token: this token is weak, and will be rejected at startup: generate one with "
                    + "openssl rand -hex 32 or gotunnelctl token new (the same on both ends), or write allow_weak_token: true",
                "config.yaml:6: client.local_ports: the server listens for it on 127.0.0.1 unless its exposures.bind says otherwise; "
                    + "the original listened on every address",
                "config.yaml:6: client.local_ports: 6443 exposes this machine's own port to the server; to let local programs "
                    + "reach the controllers' kube-apiserver, use a forward instead, such as forwards: [{listen: \"127.0.0.1:6443\", service: apiserver}]"
                    + ", and on a controller run gotunnelctl service add apiserver 6443",
            ])
    }

    @Test func theRecommendedFragmentLacksOnlyServerAndToken() {
        // Section IV of the guide shows only these two lines, to be added to a complete file.
        let text = """
            # Worker side: Only map kube-apiserver port
            client:
              local_ports: [6443]  # Map Controller's 6443 port
            """
        #expect(
            problems(text) == [
                "config.yaml:2: client.server_addrs: there is no server to connect to; add one, such as server_addrs: [\"203.0.113.11:17000\"]",
                "config.yaml:2: client.token_file: there is no token; add one, such as token_file: /etc/gotunnel/token (gotunnelctl token new "
                    + "generates it), or set $GOTUNNEL_TOKEN",
            ])
    }

    @Test func everyKeyOfTheOriginalKeepsItsMeaning() throws {
        let text = """
            server:
              addr: ":17000"
              token: \(strongToken)
              log_level: warn
              log_lang: zh
            client:
              name: K8s-Worker-01
              token: \(strongToken)
              server_addr: 203.0.113.11:17000
              local_ports: [22, 8080, 9090]
              remote_port: 20022
              heartbeat_interval: 10
              heartbeat_timeout: 30
              health_check_interval: 30
            """
        let checked = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment())
        let server = try #require(checked.server)
        #expect(server.address.description == "0.0.0.0:17000")
        #expect(server.log.level == .warning)
        let client = try #require(checked.client)
        #expect(client.name == "k8s-worker-01")
        #expect(client.exposures.map(\.name) == ["port-22", "port-8080", "port-9090"])
        #expect(client.exposures.map(\.target.description) == ["127.0.0.1:22", "127.0.0.1:8080", "127.0.0.1:9090"])
        #expect(client.exposures.map(\.remotePort) == [20_022, nil, nil])
        #expect(client.heartbeatInterval == .seconds(10))
        #expect(client.heartbeatTimeout == .seconds(30))
        #expect(client.healthCheckInterval == .seconds(30))
        #expect(
            checked.notices.map(\.rendered).contains(
                "config.yaml:10: client.local_ports: the original ignored all but the first; here the others are exposures too, without a "
                    + "mapped port: port-8080, port-9090"))
        #expect(
            checked.notices.map(\.rendered).contains(
                "config.yaml:5: server.log_lang: messages are English; log_lang has no effect"))
    }

    /// A heartbeat interval of 10 s makes the default timeout 30 s, as in the original.
    @Test(arguments: [
        ("heartbeat_interval: 10, heartbeat_timeout: 30", "health_check_interval: 30s"),
        ("heartbeat_interval: 10", "health_check_interval: 30s"),
        ("heartbeat_timeout: 30", "heartbeat_interval, health_check_interval: 10s and 30s"),
    ])
    func onlyDefaultsThatApplyAreCompared(_ written: String, _ message: String) throws {
        let text = "client: {token: \(strongToken), server_addr: \"a:1\", \(written)}"
        let notices = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment()).notices
        #expect(notices.map(\.text).contains(message.replacing(": ", with: ": shorter by default than the original's ")))
    }

    @Test func aRemotePortOfZeroWasUnset() throws {
        let text = "client: {token: \(strongToken), server_addr: \"a:1\", local_ports: [22], remote_port: 0}"
        #expect(try client(text).exposures.map(\.remotePort) == [10_022])
    }

    @Test(arguments: ["heartbeat_interval", "heartbeat_timeout", "health_check_interval"])
    func aDurationOfZeroWasUnset(_ key: String) throws {
        let text = "client: {token: \(strongToken), server_addr: \"a:1\""
        #expect(try client("\(text), \(key): 0}") == client("\(text)}"))
        // The original had no `links`. In a newer file, 0 turns the health checks off.
        #expect(problems("\(text), links: 2, \(key): 0}").isEmpty == (key == "health_check_interval"))
    }

    @Test(arguments: ["zh", "en", "zh-CN", "Chinese", "english", "\"\"", "1"])
    func anyLanguageIsTaken(_ language: String) throws {
        let text = "client: {token: \(strongToken), server_addr: \"a:1\", log_lang: \(language)}"
        let notices = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment()).notices
        #expect(notices.contains { $0.key == "client.log_lang" && $0.text == "messages are English; log_lang has no effect" })
    }

    @Test(arguments: ["", ", local_ports: []", ", remote_port: 20022"])
    func thePortThatWasExposedUnaskedIsSaid(_ written: String) throws {
        let text = "client: {token: \(strongToken), server_addr: \"a:1\"\(written)}"
        let checked = try SettingsLoader.check(text: text, name: "config.yaml", in: configEnvironment())
        #expect(checked.client?.exposures == [])
        #expect(
            checked.notices.filter { $0.key != "client" }.map(\.rendered) == [
                "config.yaml:1: client.local_ports: without a port here the original mapped port 22 of this machine to remote_port "
                    + "(10022 if unset); now nothing is exposed: write local_ports: [22] to restore that"
            ])
    }

    /// The template has both sections, and a user typically fills in only one.
    @Test func aProcessMindsOnlyItsOwnHalfOfTheTemplate() throws {
        let text = """
            server:
              addr: "0.0.0.0:17000"
              log_level: "info"
              log_lang: "zh"
              token: "\(strongToken)"

            client:
              name: "example-client"
              token: "<your-secret-token>"
              server_addr: "<server_ip>:17000"
              local_ports: [8080]
              remote_port: 10086
              log_level: "info"
              log_lang: "zh"
              heartbeat_interval: 10
              health_check_interval: 30
            """
        let around = configEnvironment(files: MemoryFiles(["config.yaml": text]))
        let loaded = try SettingsLoader.loadServer(path: "config.yaml", in: around)
        #expect(loaded.settings.tokens == [TokenSettings(source: .inline(Secret(strongToken)))])
        #expect(loaded.notices.allSatisfy { $0.key.hasPrefix("server") })
        let error = #expect(throws: SettingsError.self) { try SettingsLoader.loadClient(path: "config.yaml", in: around) }
        let invalid = [
            "config.yaml:10: client.server_addr: \"<server_ip>:17000\": its host is neither a name nor an IP address; correct the host"
        ]
        #expect(error?.lines == invalid)
        // Here it is unknown which of the two processes will run.
        #expect(problems(text) == invalid)
    }

    @Test func theVariableOfTheGuideIsTheTokenWhenTheFileHasNone() throws {
        let around = configEnvironment(["GOTUNNEL_TOKEN": strongToken])
        let settings = try client("client: {name: a, server_addr: \"b:17000\"}", in: around)
        #expect(settings.token == .environment)
        #expect(try settings.token?.read(in: around) == Secret(strongToken))
        #expect(try server("server: {addr: \"0.0.0.0:17000\"}", in: around).tokens == [TokenSettings(source: .environment)])
    }
}
