import Addresses
import Settings
import Testing

/// One invalid line in an otherwise valid section, and the exact error message.
struct InvalidLine: Sendable, CustomTestStringConvertible {
    let yaml: String
    let message: String
    var testDescription: String { yaml }

    init(_ yaml: String, _ message: String) {
        self.yaml = yaml
        self.message = message
    }
}

@Suite struct InvalidConfigTests {
    private static let client: [InvalidLine] = [
        InvalidLine("links: two", "3: client.links: expected a whole number from 1 to 8, found \"two\"; use a value such as 2"),
        InvalidLine("links: 0", "3: client.links: expected a whole number from 1 to 8, found 0; use a value such as 2"),
        InvalidLine("links: 9", "3: client.links: expected a whole number from 1 to 8, found 9; use a value such as 2"),
        InvalidLine("links: [2]", "3: client.links: expected a whole number from 1 to 8, found a list; use a value such as 2"),
        InvalidLine("links:", "3: client.links: it has no value; use a value such as 2, or remove the line"),
        InvalidLine("lnks: 2", "3: client.lnks: unknown key; did you mean links?"),
        InvalidLine("services: {}", "3: client.services: unknown key; write it under server:"),
        InvalidLine(
            "heartbeat_timeout: soon",
            "3: client.heartbeat_timeout: expected a duration from 50ms to 1h, found \"soon\"; use a value such as 4s"),
        InvalidLine(
            "heartbeat_timeout: 1d",
            "3: client.heartbeat_timeout: expected a duration from 50ms to 1h, found \"1d\"; write heartbeat_timeout: 1h"),
        InvalidLine(
            "dial_timeout: 500",
            "3: client.dial_timeout: expected a duration from 10ms to 5m, found 500; write dial_timeout: 5m"),
        InvalidLine(
            "{heartbeat_interval: 4s, heartbeat_timeout: 4s}",
            "3: client.heartbeat_timeout: it must be longer than heartbeat_interval, 4s; write heartbeat_timeout: 16s"),
        InvalidLine(
            "replay_buffer: 16m",
            "3: client.replay_buffer: expected a size from 128KiB to 1GiB, found \"16m\"; write a number with the unit Ki, Mi, Gi or Ti (powers of 1024), or k, M, G or T"
        ),
        InvalidLine(
            "limits: {memory_budget: 8MiB}",
            "3: client.limits.memory_budget: 8MiB is less than replay_buffer, 16MiB; write memory_budget: 16MiB or more"),
        InvalidLine(
            "name: my_worker",
            "3: client.name: \"my_worker\" is not a valid name (letters, digits, hyphens and dots, at most 200 bytes); write name: my-worker"
        ),
        InvalidLine(
            "log_level: verbos",
            "3: client.log_level: expected one of trace, debug, info, notice, warning, error, critical, found \"verbos\"; use a value such as info"
        ),
        InvalidLine(
            "log_level: debgu",
            "3: client.log_level: expected one of trace, debug, info, notice, warning, error, critical, found \"debgu\"; write log_level: debug"
        ),
        InvalidLine(
            "allow_weak_token: yes",
            "3: client.allow_weak_token: expected true or false, found \"yes\"; write allow_weak_token: true"),
        InvalidLine(
            "server_addr: \"a:1\"",
            "3: client.server_addr: server_addr and server_addrs are both given; move it into server_addrs"),
        InvalidLine(
            "token_file: /etc/gotunnel/token", "3: client.token_file: token and token_file are both given; remove one of the two"),
        InvalidLine(
            "forwards: {listen: \"127.0.0.1:1\"}",
            "3: client.forwards: expected a list, found a mapping; use a value such as [{listen: \"127.0.0.1:6443\", service: apiserver}]"
        ),
        InvalidLine(
            "forwards: [apiserver]",
            "3: client.forwards[0]: expected a mapping, found \"apiserver\"; use a value such as {listen: \"127.0.0.1:6443\", service: apiserver}"
        ),
        InvalidLine(
            "forwards: [{listen: \"127.0.0.1:6443\"}]",
            "3: client.forwards[0].service: a forward needs a service; add one, such as service: apiserver"),
        InvalidLine(
            "forwards: [{listen: [], service: a}]",
            "3: client.forwards[0].listen: a forward needs an address to listen on; add one, such as listen: \"127.0.0.1:6443\""),
        InvalidLine(
            "forwards: [{listen: localhost, service: a}]",
            "3: client.forwards[0].listen: \"localhost\": it has no port; write listen: \"localhost:6443\""),
        InvalidLine(
            "forwards: [{listen: \"127.0.0.1:6443\", service: a}, {listen: [\"127.0.0.2:6443\", \"0.0.0.0:6443\"], service: b}]",
            "3: client.forwards[1].listen[1]: the address 0.0.0.0:6443 is already used by client.forwards[0].listen on line 3; give each listener its own address or port"
        ),
        InvalidLine(
            "exposures: [{name: a, target: \"127.0.0.1\"}]",
            "3: client.exposures[0].target: \"127.0.0.1\": it has no port; write target: \"127.0.0.1:PORT\""),
        InvalidLine(
            "exposures: [{name: a, target: \"::1:22\"}]",
            "3: client.exposures[0].target: \"::1:22\": an IPv6 address needs brackets, and a port after them; write \"[::1]:22\" if 22 is the port, else \"[::1:22]:10250\""
        ),
        InvalidLine(
            "exposures: [{name: a, target: \"https://10.0.0.1:17000/x\"}]",
            "3: client.exposures[0].target: \"https://10.0.0.1:17000/x\": it is a URL; write target: \"10.0.0.1:17000\""),
        InvalidLine(
            "exposures: [{name: a, target: \"udp://controller\"}]",
            "3: client.exposures[0].target: \"udp://controller\": it is a URL; use a value such as \"127.0.0.1:10250\""),
        InvalidLine(
            "exposures: [{name: a, target: \"h:70000\"}]",
            "3: client.exposures[0].target: \"h:70000\": its port is not a number from 1 to 65535; correct the port"
        ),
        InvalidLine(
            "exposures: [{name: a, target: \"10.0.0.256:22\"}]",
            "3: client.exposures[0].target: \"10.0.0.256:22\": its host is neither a name nor an IP address; correct the host"
        ),
        InvalidLine(
            "exposures: [{name: a, target: \"b:1\"}, {name: A, target: \"b:2\"}]",
            "3: client.exposures[1].name: the name a is already used by client.exposures[0].name on line 3; choose another name"),
        InvalidLine(
            "exposures: [{name: a, target: \"b:1\", remote_port: 1}, {name: c, target: \"b:2\", remote_port: 1}]",
            "3: client.exposures[1].remote_port: the mapped port 1 is already used by client.exposures[0].remote_port on line 3; choose another port"
        ),
        InvalidLine(
            "local_ports: [22, 22]",
            "3: client.local_ports[1]: the name port-22 is already used by client.local_ports[0] on line 3; choose another name"),
        InvalidLine("local_ports: 22", "3: client.local_ports: expected a list, found 22; write local_ports: [22]"),
        InvalidLine(
            "remote_port: 65536",
            "3: client.remote_port: expected a whole number from 0 to 65535, found 65536; use a value such as 20022"),
        InvalidLine("kubernetes: {kubelt: \"a:1\"}", "3: client.kubernetes.kubelt: unknown key; did you mean kubelet?"),
        InvalidLine(
            "routes: [\"10.0.0.1/8\"]",
            "3: client.routes[0]: \"10.0.0.1/8\" has bits set after the first 8; write \"10.0.0.0/8\""),
        InvalidLine(
            "routes: [lan]",
            "3: client.routes[0]: expected a CIDR range, found \"lan\"; use a value such as \"10.244.0.0/16\""),
        InvalidLine(
            "server_name: 10.0.0.1",
            "3: client.server_name: expected a DNS name, found \"10.0.0.1\"; use a value such as tunnel.example.org"),
        InvalidLine(
            "server_pins: [abcd]",
            "3: client.server_pins[0]: expected the SHA-256 of a certificate (64 hex digits), found \"abcd\"; use a value such as the sha256 that the server logs at startup"
        ),
        InvalidLine(
            "addresses: [\"10.1.0.5\", \"10.1.0.5\"]",
            "3: client.addresses[1]: the address 10.1.0.5 is already used by client.addresses[0] on line 3; remove one of the two"
        ),
        InvalidLine(
            "resume_window: [30s, 5s]",
            "3: client.resume_window: expected two durations, the shorter one first; use a value such as [5s, 30s]"),
        InvalidLine(
            "resume_window: 5s", "3: client.resume_window: expected a list, found \"5s\"; use a value such as [5s, 30s]"),
        InvalidLine(
            "admin: /run/a.sock",
            "3: client.admin: expected a mapping (key: value), found \"/run/a.sock\"; write its keys below it, indented"),
        InvalidLine(
            "admin: {addr: \"[::1\"}",
            "3: client.admin.addr: \"[::1\": an IPv6 address needs brackets, and a port after them; write addr: \"[::1]:17081\""),
        InvalidLine("tokens: []", "3: client.tokens: unknown key; write it under server:"),
    ]

    @Test(arguments: client)
    func inAClient(_ invalid: InvalidLine) {
        // A case in braces stands for several keys, one per line.
        let keys =
            invalid.yaml.hasPrefix("{")
            ? invalid.yaml.dropFirst().dropLast().split(separator: ", ").joined(separator: "\n  ") : invalid.yaml
        let lines = invalid.yaml.hasPrefix("{") ? invalid.message.replacingFirst("3:", "4:") : invalid.message
        let text = "client:\n  token: \(strongToken)\n  \(keys)\n  server_addrs: [\"203.0.113.11:17000\"]\n"
        #expect(problems(text) == ["config.yaml:\(lines)"])
    }

    private static let server: [InvalidLine] = [
        InvalidLine(
            "advertise: [17001]", "3: server.advertise[0]: \"17001\": it has no host; use a value such as \"203.0.113.11:17001\""),
        InvalidLine("addrs: \"a:1\"", "3: server.addrs: unknown key; did you mean addr?"),
        InvalidLine("server_addr: \"a:1\"", "3: server.server_addr: unknown key; write it under client:"),
        InvalidLine(
            "admin: {addr: \"127.0.0.1:17000\"}",
            "3: server.admin.addr: the address 127.0.0.1:17000 is already used by server.addr on line 1; give each listener its own port"
        ),
        InvalidLine(
            "advertise: [\"a:1\", \"A:1\"]",
            "3: server.advertise[1]: the address a:1 is already used by server.advertise[0] on line 3; remove one of the two"),
        InvalidLine(
            "tokens: [{id: a, token: \(otherToken)}]", "2: server.token: token and tokens are both given; move it into tokens"),
        InvalidLine(
            "tls: {certificate: /a.crt}",
            "3: server.tls.key: certificate and key must be set together; write key: and the path of its PEM file"),
        InvalidLine(
            "clients: {\"k8s *\": {}}",
            "3: server.clients.\"k8s *\": expected a client name or a pattern such as k8s-*, found \"k8s *\"; use letters, digits, hyphens, dots and *"
        ),
        InvalidLine(
            "clients: {\"k8s-*\": {ports: [\"20999-20000\"]}}",
            "3: server.clients.\"k8s-*\".ports[0]: the range \"20999-20000\" ends before it starts; write \"20000-20999\""),
        InvalidLine(
            "kubernetes: {}",
            "3: server.kubernetes.kubeconfig: it is missing; add one, such as kubeconfig: /etc/gotunnel/kubeconfig"),
        InvalidLine(
            "clients: {\"k8s-*\": {service: [a]}}", "3: server.clients.\"k8s-*\".service: unknown key; did you mean services?"),
        InvalidLine(
            "services: {apiserver: {}}",
            "3: server.services.apiserver.targets: a service needs a target; add one, such as targets: [\"127.0.0.1:6443\"]"),
        InvalidLine(
            "services: {api_server: {targets: [\"a:1\"]}}",
            "3: server.services.api_server: \"api_server\" is not a valid name (letters, digits and hyphens, at most 63 bytes); write api-server:"
        ),
        InvalidLine(
            "services: {a: {targets: [\"a:1\", \"a:1\"]}}",
            "3: server.services.a.targets[1]: the target a:1 is already used by server.services.a.targets[0] on line 3; remove one of the two"
        ),
        InvalidLine(
            "services: {a: {targets: [\"a:1\"], health: {type: htps}}}",
            "3: server.services.a.health.type: expected one of tcp, http, https, passive, none, found \"htps\"; write type: https"
        ),
        InvalidLine(
            "services: {a: {targets: [\"a:1\"], health: {type: http, path: readyz}}}",
            "3: server.services.a.health.path: expected a path that starts with /, found \"readyz\"; use a value such as /readyz"),
        InvalidLine(
            "services: {a: {targets: [\"a:1\"], health: {type: tcp, path: /}}}",
            "3: server.services.a.health.path: a tcp check has no path; write type: https or remove path"),
        InvalidLine(
            "exposures: {bind: localhost}",
            "3: server.exposures.bind: expected an IP address, found \"localhost\"; use a value such as \"127.0.0.1\""),
        InvalidLine(
            "exposures: {ports: [0]}",
            "3: server.exposures.ports[0]: expected a port or a range of ports, found 0; use numbers, such as 5432 or 9100-9199"),
        InvalidLine(
            "egress: {}",
            "3: server.egress: it has no listener; add one, such as socket: /run/gotunnel-egress/egress.sock"),
        InvalidLine(
            "cluster: {peers: [\"a:1\"], secret: \(otherToken), engine: etcd}",
            "3: server.cluster.etcd: engine: etcd needs the address of an etcd; add it, such as etcd: {endpoints: [\"https://10.0.0.21:2379\"], ca: …, certificate: …, key: …}"
        ),
        InvalidLine(
            "cluster: {peers: [\"a:1\"]}",
            "3: server.cluster.secret_file: peers need a secret to authenticate each other; name a file with the secret, such as secret_file: /etc/gotunnel/cluster-secret (openssl rand -hex 32 makes one)"
        ),
        InvalidLine(
            "cluster: {secret: \(otherToken)}",
            "3: server.cluster.peers: a cluster needs its voters, the same list on all servers; list the servers, such as peers: [\"10.0.0.11:17000\", \"10.0.0.12:17000\", \"10.0.0.13:17000\"]"
        ),
        InvalidLine(
            "cluster: {peers: [], secret: \(otherToken)}",
            "3: server.cluster.peers: the list is empty: no server could be elected; list the servers, such as peers: [\"10.0.0.11:17000\", \"10.0.0.12:17000\", \"10.0.0.13:17000\"]"
        ),
        InvalidLine(
            "cluster: {peers: [\"a:1\"], secrets: []}",
            "3: server.cluster.secrets: the list is empty: peers could not authenticate each other; name a file with the secret, such as secret_file: /etc/gotunnel/cluster-secret (openssl rand -hex 32 makes one)"
        ),
        InvalidLine(
            "cluster: {peers: [\"a:1\", \"a:1\"], secret: \(otherToken)}",
            "3: server.cluster.peers[1]: the peer a:1 is already used by server.cluster.peers[0] on line 3; remove one of the two"
        ),
        InvalidLine(
            "cluster: {peers: [\"a:1\"], secret: \(strongToken)}",
            "1: server.cluster: a cluster secret is the same as a token; generate another with openssl rand -hex 32"),
        InvalidLine(
            "limits: {clients: 0}",
            "3: server.limits.clients: expected a whole number from 1 to 1000000, found 0; use a value such as 10000"),
        InvalidLine("limits: {client: 1}", "3: server.limits.client: unknown key; did you mean clients?"),
        InvalidLine(
            "drain_timeout: -1s",
            "3: server.drain_timeout: expected a duration from 0s to 24h, found \"-1s\"; use a value such as 30s"),
        InvalidLine("state_dir: \"\"", "3: server.state_dir: expected a path, found \"\"; use a value such as /var/lib/gotunnel"),
        InvalidLine("<<: base", "3: server.\"<<\": unknown key; write <<: *NAME, where &NAME marks a mapping"),
    ]

    /// Lists too long for the protocol are refused at load time, with one line each, instead of being truncated when sent.
    @Test func moreThanTheProtocolHolds() {
        func addresses(_ count: Int) -> String { (1...count).map { "\"10.0.0.\($0):17000\"" }.joined(separator: ", ") }
        func exposures(_ count: Int) -> String {
            (1...count).map { "{name: e\($0), target: \"a:\($0)\"}" }.joined(separator: ", ")
        }
        let services = (1...201).map { "s\($0): {targets: [\"a:\($0)\"]}" }.joined(separator: ", ")
        let client = "client:\n  token: \(strongToken)\n"
        let server = "server:\n  token: \(strongToken)\n"
        #expect(
            problems(client + "  server_addrs: [\(addresses(65))]\n") == [
                "config.yaml:3: client.server_addrs: expected at most 64 items, found 65; remove some"
            ])
        #expect(
            problems(client + "  server_addr: \"a:1\"\n  exposures: [\(exposures(255))]\n") == [
                "config.yaml:4: client.exposures: expected at most 254 items, found 255; remove some"
            ])
        #expect(
            problems(client + "  server_addr: \"a:1\"\n  local_ports: [22]\n  exposures: [\(exposures(254))]\n") == [
                "config.yaml:5: client.exposures: expected at most 254 together with local_ports, found 255; remove some"
            ])
        #expect(
            problems(server + "  services: {\(services)}\n") == [
                "config.yaml:3: server.services: expected at most 200 services, found 201; remove some"
            ])
        #expect(
            problems(server + "  advertise: [\(addresses(9))]\n") == [
                "config.yaml:3: server.advertise: expected at most 8 items, found 9; remove some"
            ])
        #expect(
            problems(server + "  cluster: {secret: \(otherToken), peers: [\(addresses(65))]}\n") == [
                "config.yaml:3: server.cluster.peers: expected at most 64 items, found 65; remove some"
            ])
    }

    @Test(arguments: server)
    func inAServer(_ invalid: InvalidLine) {
        #expect(problems("server:\n  token: \(strongToken)\n  \(invalid.yaml)\n") == ["config.yaml:\(invalid.message)"])
    }

    private static let files: [InvalidLine] = [
        InvalidLine("", "1: the file contains no settings; start from gotunnelctl config example server (or client)"),
        InvalidLine("# nothing\n", "1: the file contains no settings; start from gotunnelctl config example server (or client)"),
        InvalidLine("[]", "1: expected a mapping (key: value), found a list; write its keys below it, indented"),
        InvalidLine("hello", "1: expected a mapping (key: value), found \"hello\"; write its keys below it, indented"),
        InvalidLine("{}", "1: neither a server nor a client section; see gotunnelctl config example server (or client)"),
        InvalidLine("sever:\n  addr: \"a:1\"\n", "1: sever: unknown key; did you mean server?"),
        InvalidLine("server_addr: \"a:1\"\n", "1: server_addr: unknown key; write it under client:"),
        InvalidLine(
            "server:\n\taddr: \"a:1\"\n",
            "2: not valid YAML: found character that cannot start any token; indent with spaces, not tabs, and quote text that starts with @ or `"
        ),
        InvalidLine(
            "server:\n  addr: \"a:1\n",
            "3: not valid YAML: found unexpected end of stream; compare it with gotunnelctl config example"),
        InvalidLine(
            "server:\n  addr: a: b\n",
            "2: not valid YAML: mapping values are not allowed in this context; quote text that contains a colon and a space, or fix the indentation"
        ),
        InvalidLine(
            "server: {addr: [}\n",
            "1: not valid YAML: did not find expected node content; fix the indentation, quotes or brackets here or just above"),
        InvalidLine("server: *a\n", "1: not valid YAML: found undefined alias; quote text that starts with *"),
        InvalidLine(
            "server: {}\n---\nclient: {}\n",
            "3: a second YAML document; remove the --- above this line"),
        InvalidLine(
            "server: {}\n\u{1}\n",
            "2: not valid YAML: control characters are not allowed; remove the control characters, or save it as UTF-8"),
        InvalidLine("? [a]\n: b\n", "1: a key that is a list or a mapping; keys are plain words"),
        InvalidLine(
            "server:\n  token: \(strongToken)\n  name: a\n  addr: \"a:1\"\n  name: b\n",
            "3: \"name\": this key is repeated later in its mapping; merge the two, or remove one"),
        InvalidLine(
            "client:\n  {token: \(strongToken), server_addr: \"a:1\", links: 1,\n  \"links\": 1}\n",
            "2: \"links\": this key is repeated later in its mapping; merge the two, or remove one"),
    ]

    @Test(arguments: files)
    func inAFile(_ invalid: InvalidLine) {
        #expect(problems(invalid.yaml) == ["config.yaml:\(invalid.message)"])
    }

    @Test func withWindowsLineEndsTheLinesAreTheSame() {
        let text = "client:\r\n  token: \(strongToken)\r\n  server_addr: \"a:1\"\r\n  links: x\r\n  links: 2\r\n"
        #expect(
            problems(text) == [
                "config.yaml:4: \"links\": this key is repeated later in its mapping; merge the two, or remove one"
            ])
    }

    @Test func everyProblemOfAFileIsReportedInOrder() {
        let text = """
            server:
              token: \(strongToken)
              adr: "0.0.0.0:17000"
              drain_timeout: never
              services:
                apiserver: {targets: ["127.0.0.1"]}
            client:
              server_addr: 17000
              local_ports: [0]
            """
        #expect(
            problems(text) == [
                "config.yaml:3: server.adr: unknown key; did you mean addr?",
                "config.yaml:4: server.drain_timeout: expected a duration from 0s to 24h, found \"never\"; use a value such as 30s",
                "config.yaml:6: server.services.apiserver.targets[0]: \"127.0.0.1\": it has no port; write \"127.0.0.1:PORT\"",
                "config.yaml:7: client.token_file: there is no token; add one, such as token_file: /etc/gotunnel/token (gotunnelctl token new "
                    + "generates it), or set $GOTUNNEL_TOKEN",
                "config.yaml:8: client.server_addr: \"17000\": it has no host; use a value such as \"203.0.113.11:17000\"",
                "config.yaml:9: client.local_ports[0]: expected a whole number from 1 to 65535, found 0; use a value such as 22",
            ])
    }

    @Test func noMoreThanTwentyAreListed() {
        let keys = (0..<60).map { "  zzzzzz\($0): 1\n" }.joined()
        let lines = problems("server:\n  token: \(strongToken)\n\(keys)")
        #expect(lines.count == 21)
        #expect(lines.last == "config.yaml: 40 more problems; fix these first")
    }

    @Test func tokensOfAListNeedDifferentIds() {
        let text = """
            server:
              tokens:
                - {id: a, token: \(strongToken)}
                - {id: A, token: \(otherToken)}
                - {token: \(otherToken)}
                - {id: c, clients: ["x y"]}
            """
        #expect(
            problems(text) == [
                "config.yaml:4: server.tokens[1].id: the id a is already used by server.tokens[0].id on line 3; choose another id",
                "config.yaml:5: server.tokens[2].id: each entry of tokens needs an id; add one, such as id: worker-1",
                "config.yaml:6: server.tokens[3].token_file: there is no token; add one, such as token_file: /etc/gotunnel/worker-1.token",
                "config.yaml:6: server.tokens[3].clients[0]: expected a name or a pattern such as k8s-*, found \"x y\"; use a value such as \"k8s-*\"",
            ])
    }

    @Test func aCertificateAndATokenAreNotMixed() {
        let text = """
            client:
              server_addr: "a:1"
              token: \(strongToken)
              tls: {certificate: /c.crt, key: /c.key}
            """
        #expect(
            problems(text) == [
                "config.yaml:4: client.tls.ca: certificate, key and ca must be set together; write ca: and the path of its PEM file",
                "config.yaml:4: client.tls: a token and a certificate are both given: a client authenticates by one of them; "
                    + "remove tls or the token",
            ])
    }

    @Test func aHostWithoutAUsableNameNeedsOneInTheFile() {
        let text = "client: {token: \(strongToken), server_addr: \"a:1\"}"
        #expect(
            problems(text, in: configEnvironment(host: "My_Host")) == [
                "config.yaml:1: client.name: it is not set, and the host name \"My_Host\" is not a valid name; write name: my-host"
            ])
    }
}

extension String {
    /// Replaces the first `old`, if there is one.
    fileprivate func replacingFirst(_ old: String, _ new: String) -> String {
        guard let range = self.firstRange(of: old) else { return self }
        return replacingCharacters(in: range, with: new)
    }

    private func replacingCharacters(in range: Range<String.Index>, with text: String) -> String {
        String(self[..<range.lowerBound]) + text + String(self[range.upperBound...])
    }
}
