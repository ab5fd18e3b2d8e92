import TestKit
import Testing

/// One invalid line of a section, and the message expected after the file name.
struct WrongSetting: Sendable, CustomTestStringConvertible {
    let line: String
    let says: String
    var testDescription: String { line }

    init(_ line: String, _ says: String) {
        self.line = line
        self.says = says
    }
}

extension Integration {
    /// Invalid configurations: exit code 78, one exact line with the location and the fix, and nothing is started.
    @Suite struct WrongConfigurationTests {
        private static let server: [WrongSetting] = [
            .init("drain_timout: 1s", "3: server.drain_timout: unknown key; did you mean drain_timeout?"),
            .init("server_addr: \"a:1\"", "3: server.server_addr: unknown key; write it under client:"),
            .init(
                "services: {apiserver: {}}",
                "3: server.services.apiserver.targets: a service needs a target; add one, such as targets: [\"127.0.0.1:6443\"]"),
            .init(
                "services: {a: {targets: [\"127.0.0.1\"]}}",
                "3: server.services.a.targets[0]: \"127.0.0.1\": it has no port; write \"127.0.0.1:PORT\""),
            .init(
                "services: {a: {targets: [\"a:1\", \"a:1\"]}}",
                "3: server.services.a.targets[1]: the target a:1 is already used by server.services.a.targets[0] on line 3; remove one of the two"
            ),
            .init(
                "services: {api_server: {targets: [\"a:1\"]}}",
                "3: server.services.api_server: \"api_server\" is not a valid name (letters, digits and hyphens, at most 63 bytes); write api-server:"
            ),
            .init(
                "services: {a: {targets: [\"a:1\"], health: {type: htps}}}",
                "3: server.services.a.health.type: expected one of tcp, http, https, passive, none, found \"htps\"; write type: https"
            ),
            .init(
                "services: {a: {targets: [\"a:1\"], health: {type: http, path: readyz}}}",
                "3: server.services.a.health.path: expected a path that starts with /, found \"readyz\"; use a value such as /readyz"
            ),
            .init(
                "services: {a: {targets: [\"a:1\"], health: {type: tcp, path: /}}}",
                "3: server.services.a.health.path: a tcp check has no path; write type: https or remove path"),
            .init(
                "clients: {\"k8s *\": {}}",
                "3: server.clients.\"k8s *\": expected a client name or a pattern such as k8s-*, found \"k8s *\"; use letters, digits, hyphens, dots and *"
            ),
            .init(
                "clients: {\"k8s-*\": {ports: [\"20999-20000\"]}}",
                "3: server.clients.\"k8s-*\".ports[0]: the range \"20999-20000\" ends before it starts; write \"20000-20999\""),
            .init(
                "kubernetes: {}",
                "3: server.kubernetes.kubeconfig: it is missing; add one, such as kubeconfig: /etc/gotunnel/kubeconfig"),
            .init(
                "clients: {\"k8s-*\": {service: [a]}}", "3: server.clients.\"k8s-*\".service: unknown key; did you mean services?"
            ),
            .init(
                "exposures: {bind: localhost}",
                "3: server.exposures.bind: expected an IP address, found \"localhost\"; use a value such as \"127.0.0.1\""),
            .init(
                "exposures: {ports: [0]}",
                "3: server.exposures.ports[0]: expected a port or a range of ports, found 0; use numbers, such as 5432 or 9100-9199"
            ),
            .init(
                "egress: {}",
                "3: server.egress: it has no listener; add one, such as socket: /run/gotunnel-egress/egress.sock"),
            .init(
                "cluster: {peers: [\"a:1\"], secret: \(otherToken), engine: etcd, etcd: {endpoints: []}}",
                "3: server.cluster.etcd.endpoints: there is no endpoint; add one, such as endpoints: [\"https://10.0.0.21:2379\"]"
            ),
            .init(
                "limits: {clients: 0}",
                "3: server.limits.clients: expected a whole number from 1 to 1000000, found 0; use a value such as 10000"),
            .init("limits: {client: 1}", "3: server.limits.client: unknown key; did you mean clients?"),
            .init(
                "drain_timeout: -1s",
                "3: server.drain_timeout: expected a duration from 0s to 24h, found \"-1s\"; use a value such as 30s"),
            .init(
                "dial_timeout: soon",
                "3: server.dial_timeout: expected a duration from 10ms to 5m, found \"soon\"; use a value such as 3s"),
            .init(
                "log_level: verbos",
                "3: server.log_level: expected one of trace, debug, info, notice, warning, error, critical, found \"verbos\"; use a value such as info"
            ),
            .init(
                "tls: {certificate: /none/a.crt}",
                "3: server.tls.certificate: cannot read /none/a.crt: no such file; create it or fix the path"),
            .init(
                "addr: a: b",
                "3: not valid YAML: mapping values are not allowed in this context; quote text that contains a colon and a space, or fix the indentation"
            ),
        ]

        private static let client: [WrongSetting] = [
            .init("links: two", "3: client.links: expected a whole number from 1 to 8, found \"two\"; use a value such as 2"),
            .init("links:", "3: client.links: it has no value; use a value such as 2, or remove the line"),
            .init("lnks: 2", "3: client.lnks: unknown key; did you mean links?"),
            .init("services: {}", "3: client.services: unknown key; write it under server:"),
            .init("tokens: []", "3: client.tokens: unknown key; write it under server:"),
            .init(
                "heartbeat_timeout: 1d",
                "3: client.heartbeat_timeout: expected a duration from 50ms to 1h, found \"1d\"; write heartbeat_timeout: 1h"),
            .init(
                "replay_buffer: 16m",
                "3: client.replay_buffer: expected a size from 128KiB to 1GiB, found \"16m\"; write a number with the unit Ki, Mi, Gi or Ti (powers of 1024), or k, M, G or T"
            ),
            .init(
                "limits: {memory_budget: 8MiB}",
                "3: client.limits.memory_budget: 8MiB is less than replay_buffer, 16MiB; write memory_budget: 16MiB or more"),
            .init(
                "allow_weak_token: yes",
                "3: client.allow_weak_token: expected true or false, found \"yes\"; write allow_weak_token: true"),
            .init(
                "server_addr: \"a:1\"",
                "3: client.server_addr: server_addr and server_addrs are both given; move it into server_addrs"),
            .init(
                "token_file: /etc/gotunnel/token",
                "3: client.token_file: token and token_file are both given; remove one of the two"),
            .init(
                "forwards: [apiserver]",
                "3: client.forwards[0]: expected a mapping, found \"apiserver\"; use a value such as {listen: \"127.0.0.1:6443\", service: apiserver}"
            ),
            .init(
                "forwards: [{listen: \"127.0.0.1:6443\"}]",
                "3: client.forwards[0].service: a forward needs a service; add one, such as service: apiserver"),
            .init(
                "forwards: [{listen: localhost, service: a}]",
                "3: client.forwards[0].listen: \"localhost\": it has no port; write listen: \"localhost:6443\""),
            .init(
                "forwards: [{listen: [\"127.0.0.1:6443\", \"0.0.0.0:6443\"], service: b}]",
                "3: client.forwards[0].listen[1]: the address 0.0.0.0:6443 is already used by client.forwards[0].listen[0] on line 3; give each listener its own address or port"
            ),
            .init(
                "exposures: [{name: a, target: \"::1:22\"}]",
                "3: client.exposures[0].target: \"::1:22\": an IPv6 address needs brackets, and a port after them; write \"[::1]:22\" if 22 is the port, else \"[::1:22]:10250\""
            ),
            .init(
                "exposures: [{name: a, target: \"h:70000\"}]",
                "3: client.exposures[0].target: \"h:70000\": its port is not a number from 1 to 65535; correct the port"
            ),
            .init(
                "exposures: [{name: a, target: \"b:1\"}, {name: A, target: \"b:2\"}]",
                "3: client.exposures[1].name: the name a is already used by client.exposures[0].name on line 3; choose another name"
            ),
            .init(
                "exposures: [{name: a, target: \"b:1\", remote_port: 1}, {name: c, target: \"b:2\", remote_port: 1}]",
                "3: client.exposures[1].remote_port: the mapped port 1 is already used by client.exposures[0].remote_port on line 3; choose another port"
            ),
            .init("local_ports: 22", "3: client.local_ports: expected a list, found 22; write local_ports: [22]"),
            .init(
                "remote_port: 65536",
                "3: client.remote_port: expected a whole number from 0 to 65535, found 65536; use a value such as 20022"),
            .init(
                "server_pins: [abcd]",
                "3: client.server_pins[0]: expected the SHA-256 of a certificate (64 hex digits), found \"abcd\"; use a value such as the sha256 that the server logs at startup"
            ),
            .init("kubernetes: {kubelt: \"a:1\"}", "3: client.kubernetes.kubelt: unknown key; did you mean kubelet?"),
        ]

        @Test(arguments: server)
        func inAServer(_ wrong: WrongSetting) async throws {
            try await Self.expect(wrong, try Programs.server, "server", "addr") { "\($0)" }
        }

        @Test(arguments: client)
        func inAClient(_ wrong: WrongSetting) async throws {
            try await Self.expect(wrong, try Programs.client, "client", "server_addrs") { "[\"\($0)\"]" }
        }

        private static func expect(
            _ wrong: WrongSetting, _ program: String, _ section: String, _ key: String, _ value: (String) -> String
        ) async throws {
            try await TemporaryFolder.with { folder in
                let port = try Ports.free()
                let address = wrong.line.hasPrefix("\(key):") ? "" : "  \(key): \(value("127.0.0.1:\(port)"))\n"
                let rest = "  state_dir: \"\(folder["state"])\"\n  admin: {socket: \"\(folder["a.sock"])\"}\n"
                let text = "\(section):\n  token: \(sampleToken)\n  \(wrong.line)\n\(address)\(rest)"
                let path = try folder.write("config.yaml", text)
                let result = try await Command.result(of: [program, "--config", path], within: .seconds(10))
                #expect(result.end == .exit(78), "\(result)")
                #expect(result.errorLines.first == "\(path):\(wrong.says)")
                #expect(result.output == "")
                #expect(
                    !folder.has("state") && !folder.has("a.sock") && !Ports.isListening(port), "expected that nothing was started"
                )
                #expect(!result.errors.contains(sampleToken), "expected the token to stay out of the message")
            }
        }
    }
}
