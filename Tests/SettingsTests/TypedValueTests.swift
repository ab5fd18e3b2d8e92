import Addresses
import Settings
import Testing

@Suite struct AddressFormTests {
    private static let remote = AddressForm(.remote, defaultPort: 17_000)

    private func read(_ text: String, _ form: AddressForm) -> String {
        do { return try form.parse(text).get().description } catch { return error.message }
    }

    @Test(arguments: [
        (" C1.Example.org ", "c1.example.org:17000"), ("10.0.0.1", "10.0.0.1:17000"), ("fd00::1", "[fd00::1]:17000"),
        ("[FD00::1]", "[fd00::1]:17000"), ("[fd00::1:22]", "[fd00::1:22]:17000"), ("fd00::1:17001", "[fd00::1]:17001"),
        ("HTTPS://c1:17001/", "c1:17001"), ("http://[fd00::1]:80", "[fd00::1]:80"), ("tcp://c1", "c1:17000"),
        ("fd00::1:22", "an IPv6 address needs brackets, and a port after them"), ("17000", "it has no host"),
        (":17000", "it has no host"), ("http://c1", "it is a URL"), ("http://c1:80/path", "it is a URL"),
        ("udp://c1:53", "it is a URL"), ("http://user@c1:80", "it is a URL"), ("c1:", "its port is not a number from 1 to 65535"),
    ])
    func anotherMachine(text: String, expected: String) {
        #expect(self.read(text, Self.remote) == expected)
    }

    @Test(arguments: [
        ("8080", "127.0.0.1:8080"), (":8080", "127.0.0.1:8080"), ("http://db/", "db:80"), ("https://[::1]", "[::1]:443"),
        ("db", "it has no port"), ("*:8080", "its host is neither a name nor an IP address"),
        ("70000", "its port is not a number from 1 to 65535"),
    ])
    func aTarget(text: String, expected: String) {
        #expect(self.read(text, AddressForm(.target)) == expected)
    }

    @Test(arguments: [
        ("8080", "127.0.0.1:8080"), (":8080", "0.0.0.0:8080"), ("*:8080", "0.0.0.0:8080"), (":::8080", "[::]:8080"),
    ])
    func aLocalListener(text: String, expected: String) {
        #expect(self.read(text, AddressForm(.localListener)) == expected)
    }
}

/// Each key has the form that fits its use.
@Suite struct TypedKeyTests {
    private static let serverHead: String = "server:\n  token: \(strongToken)\n"

    @Test func aServersKeys() throws {
        let settings = try server(
            Self.serverHead + """
                  addr: 17000
                  advertise: [tunnel.example.org]
                  admin: {addr: 17080}
                  drain_timeout: 90
                  proxy_protocol_from: [192.0.2.7]
                  exposures: {bind: "[::1]"}
                  cluster: {peers: [c1, "fd00::2"], secret: \(otherToken)}
                  services: {web: {targets: ["http://localhost:3000/"], health: {interval: 5}}}
                """)
        #expect(settings.address.description == "0.0.0.0:17000")
        #expect(settings.advertise.map(\.description) == ["tunnel.example.org:17000"])
        #expect(settings.admin.address?.description == "127.0.0.1:17080")
        #expect(settings.drainTimeout == .seconds(90))
        #expect(settings.proxyProtocolFrom.map(\.description) == ["192.0.2.7/32"])
        #expect(settings.exposures.bind.description == "::1")
        #expect(settings.cluster?.peers.map(\.description) == ["c1:17000", "[fd00::2]:17000"])
        #expect(settings.services.first?.targets.map(\.description) == ["localhost:3000"])
    }

    @Test func aClientsKeys() throws {
        let settings = try client(
            """
            client:
              token: \(strongToken)
              server_addrs: [c1, "https://c2:17001/"]
              listen: "::"
              forwards: [{listen: 8080, service: web}]
              exposures: [{name: ssh, target: 22}, {name: app, target: 3000-3001}]
              kubernetes: {kubelet: 10.0.0.5}
            """)
        #expect(settings.servers.map(\.description) == ["c1:17000", "c2:17001"])
        #expect(settings.listen.description == "[::]:17100")
        #expect(settings.forwards.first?.listen.map(\.description) == ["127.0.0.1:8080"])
        #expect(settings.exposures.map(\.target.description) == ["127.0.0.1:22", "127.0.0.1:3000", "127.0.0.1:3001"])
        #expect(settings.kubernetes?.kubelet.description == "10.0.0.5:10250")
    }

    @Test(
        arguments: [
            ("services: {a: {targets: [80], health: {interval: 500}}}", "500 has no unit; write one of 500ms, 500s"),
            ("services: {a: {targets: [db]}}", "it has no port; write \"db:PORT\""),
            ("addr: 17005\n  cluster: {peers: [c1], secret: \(otherToken)}", "it has no port; write \"c1:17005\""),
            (
                "advertise: [\"https://c1:8443\"]",
                "write \"wss://c1:8443/\" for a WebSocket front, or HOST:PORT for the server itself"
            ),
            ("proxy_protocol_from: [10.0.0.0]", "add the prefix length, which for one address is 10.0.0.0/32"),
            ("name: [a]", "use a value such as controller-1"),
            (
                "cluster: {peers: [c1], secret: \(otherToken), engine: etcd, etcd: {endpoints: [e1]}}",
                "found \"e1\"; write \"https://e1:2379\""
            ),
        ] as [(String, String)])
    func adviceFitsTheKey(yaml: String, advice: String) {
        let lines: [String] = problems(Self.serverHead + "  \(yaml)\n")
        #expect(lines.first?.hasSuffix(advice) == true, "\(lines)")
    }

    @Test(arguments: [("90", 90), ("90d", 90), ("2 weeks", 14), ("1y", 365), ("48h", 2)])
    func daysMayBeADuration(text: String, days: Int) throws {
        #expect(try Rule.days(1...3_653, example: "90").read(text, of: "--days") == days)
    }

    @Test(arguments: [
        ("30s", "expected a whole number of days from 1 to 3653, found \"30s\"; use a value such as 90"),
        ("90\u{a0}d", "the value contains a no-break space (U+00A0); replace it with an ordinary space"),
    ])
    func anOptionsErrorNamesIt(text: String, reason: String) {
        let error = #expect(throws: OptionError.self) { try Rule.days(1...3_653, example: "90").read(text, of: "--days") }
        #expect(error?.description == "--days: \(reason)")
    }
}
