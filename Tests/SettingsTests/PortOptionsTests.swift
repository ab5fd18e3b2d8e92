import Addresses
import Settings
import Testing

/// Unix targets, ranges, `bind`, `protocol` and `proxy_protocol`.
@Suite struct PortOptionsTests {
    private static func file(client line: String) -> String {
        "client:\n  \(line)\n  token: \(strongToken)\n  server_addr: a:1\n"
    }

    private static func file(server line: String) -> String { "server:\n  \(line)\n  token: \(strongToken)\n" }

    private func exposures(_ entries: String) throws -> [ExposureSettings] {
        try client(Self.file(client: "exposures: [\(entries)]")).exposures
    }

    @Test(arguments: [
        ("unix:/run/a.sock", "unix:/run/a.sock", true), ("unix:///run/a.sock", "unix:/run/a.sock", true),
        ("unix:/run/a:1-2", "unix:/run/a:1-2", true), ("unix:8080", "unix:8080", false), ("a-1:80-80", "a-1:80", false),
    ])
    func targets(written: String, read: String, isUnix: Bool) throws {
        let exposure = try #require(self.exposures("{name: a, target: '\(written)', remote_port: 2000}").first)
        #expect(exposure.name == "a" && exposure.target.description == read && (exposure.target.hostPort == nil) == isUnix)
    }

    @Test(arguments: [
        ("'21000-21002'", [21_000, 21_001, 21_002]), ("21000 - 21002", [21_000, 21_001, 21_002]), ("0", [0, 0, 0]),
    ])
    func aRangeIsOneExposureForEachPort(written: String, ports: [Int]) throws {
        let found = try self.exposures("{name: web, target: '[::1]:3000-3002', remote_port: \(written), proxy_protocol: V2}")
        #expect(found.map(\.name) == ["web-3000", "web-3001", "web-3002"] && found.map(\.remotePort) == ports)
        #expect(found.map(\.target.description) == ["[::1]:3000", "[::1]:3001", "[::1]:3002"])
        #expect(found.allSatisfy { $0.proxyProtocol == .v2 })
    }

    @Test func tcpAndUDPMayShareAPort() throws {
        let found = try self.exposures(
            "{name: a, target: 'h:53', remote_port: 2053}, "
                + "{name: b, target: 'h:53', remote_port: 2053, protocol: udp, bind: '::'}"
        )
        #expect(found.map(\.portProtocol) == [.tcp, .udp] && found.map(\.bind) == [nil, IPAddress("::")])
        let forwards = "forwards: [{listen: ':53', service: a}, {listen: ':53', service: b, protocol: udp}]"
        #expect(try client(Self.file(client: forwards)).forwards.map(\.portProtocol) == [.tcp, .udp])
    }

    @Test func aUDPServiceIsCheckedByTCPOnlyOnRequest() throws {
        let line = "services: {a: {targets: ['h:53'], protocol: udp}, b: {targets: ['h:53'], protocol: udp, health: {type: tcp}}}"
        #expect(try server(Self.file(server: line)).services.map(\.health.kind) == [.passive, .tcp])
    }

    @Test func allowBindIsReloaded() throws {
        let (old, new) = try (server(Self.file(server: "")), server(Self.file(server: "exposures: {allow_bind: ['0.0.0.0']}")))
        #expect(SettingsChange.between(old, new).live == ["server.exposures.allow_bind"])
    }

    private static let invalidExposures: [InvalidLine] = [
        InvalidLine(
            "target: /run/a.sock",
            #"target: "/run/a.sock": the path of a socket needs the prefix unix:; write target: "unix:/run/a.sock""#),
        InvalidLine(
            "target: 'unix:a.sock'",
            #"target: expected an absolute path after unix:, found "a.sock"; use a value such as "unix:/run/app/app.sock""#),
        InvalidLine(
            "target: 'unix:/\(String(repeating: "a", count: 107))'",
            "target: the path of a socket must be printable and at most 107 bytes; use a shorter path"),
        InvalidLine(
            "target: 'unix:/a', protocol: udp",
            "target: a Unix socket cannot be a UDP target; write host:port, or remove protocol: udp"),
        InvalidLine(
            "target: 'h:9-1'",
            #"target: "h:9-1": its ports are not an ascending range within 1 to 65535; use a value such as "h:3000-3009""#),
        InvalidLine("target: 'h:1-255'", #"target: "h:1-255": a client can expose at most 254 ports; shorten the range"#),
        InvalidLine(
            "target: 'h:1-3', remote_port: 2000",
            #"remote_port: it has 1 port, but the target has 3 ports; write remote_port: "2000-2002""#),
        InvalidLine(
            "target: 'h:1', remote_port: 2000-2001",
            "remote_port: it has 2 ports, but the target has 1 port; write remote_port: 2000, or a range in the target"),
        InvalidLine(
            "target: 'h:1-2', remote_port: 0-1",
            #"remote_port: expected a range of ports, found 0-1; use a value such as "21000-21001""#),
        InvalidLine(
            "target: 'h:1', remote_port: 53/udp",
            #"remote_port: expected a whole number from 0 to 65535, found "53/udp"; remove /udp and write protocol: udp"#),
        InvalidLine(
            "target: 'h:1', remote_port: 0, protocol: udp",
            "remote_port: a dynamic port cannot have protocol: udp; use a fixed port, such as remote_port: 20022"),
        InvalidLine(
            "target: 'h:1', remote_port: 0, bind: 0.0.0.0",
            "remote_port: a dynamic port cannot have bind; use a fixed port, such as remote_port: 20022"),
        InvalidLine(
            "target: 'h:1', protocol: udp, proxy_protocol: v1",
            "proxy_protocol: version 1 has no header for UDP; write proxy_protocol: v2"),
        InvalidLine(
            "target: 'h:1', idle_timeout: 1m", "idle_timeout: only UDP flows end when idle; remove it, or write protocol: udp"),
        InvalidLine(
            "target: 'h:1', proxy_protocol: true",
            #"proxy_protocol: expected one of v1, v2, found "true"; use a value such as v2"#),
    ]

    @Test(arguments: invalidExposures)
    func anInvalidExposure(_ invalid: InvalidLine) {
        let text = Self.file(client: "exposures: [{name: a, \(invalid.yaml)}]")
        #expect(problems(text) == ["config.yaml:2: client.exposures[0].\(invalid.message)"])
    }

    @Test func overlappingRangesAreReportedOnce() {
        let entries = "{name: a, target: 'h:1-9', remote_port: 2001-2009}, {name: b, target: 'h:1-9', remote_port: 2005-2013}"
        #expect(
            problems(Self.file(client: "exposures: [\(entries)]")) == [
                "config.yaml:2: client.exposures[1].remote_port: the mapped port 2005 is already used by "
                    + "client.exposures[0].remote_port on line 2; choose another port"
            ])
    }

    @Test func theCheckOfAUDPServiceNeedsAType() {
        #expect(
            problems(Self.file(server: "services: {a: {targets: ['h:53'], protocol: udp, health: {interval: 1s}}}")) == [
                "config.yaml:2: server.services.a.health.type: the default, tcp, may not suit a UDP target; "
                    + "write type: tcp if it listens there too, else type: passive"
            ])
    }
}
