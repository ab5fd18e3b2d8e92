import Settings
import Testing

@Suite struct TLSProviderSettingTests {
    private let token = "token: \(strongToken)"

    @Test(arguments: TLSProviderName.allCases)
    func aProviderAloneIsValidWithAToken(_ name: TLSProviderName) throws {
        let server = try server("server: {\(token), tls: {provider: \(name)}}")
        let client = try client("client: {server_addr: \"a:1\", \(token), tls: {provider: \(name)}}")
        #expect(server.tlsProvider == name && server.tls == nil)
        #expect(client.tlsProvider == name && client.tls == nil && client.token != nil)
    }

    @Test(arguments: TLSProviderName.allCases)
    func aProviderBesideCertificates(_ name: TLSProviderName) throws {
        let server = try server("server: {tls: {provider: \(name), client_ca: /ca.crt}}")
        let client = try client("client: {server_addr: \"a:1\", tls: {provider: \(name), certificate: /c, key: /k, ca: /ca.crt}}")
        #expect(server.tlsProvider == name && server.tls?.clientCA == "/ca.crt")
        #expect(client.tlsProvider == name && client.tls?.ca == "/ca.crt")
    }

    @Test func aProviderIsNoCredential() {
        let found = problems("client: {server_addr: \"a:1\", tls: {provider: openssl}}")
        #expect(found.count == 1 && found == problems("client: {server_addr: \"a:1\"}"))
    }

    @Test func anUnknownProviderIsReportedWithTheNearest() {
        let expected = "server.tls.provider: expected one of boringssl, openssl, found \"opensl\"; write provider: openssl"
        #expect(problems("server: {\(token), tls: {provider: opensl}}") == ["config.yaml:1: \(expected)"])
    }

    @Test func aChangeNeedsARestart() throws {
        let servers = try ["openssl", "boringssl"].map { try server("server: {\(token), tls: {provider: \($0)}}") }
        let clients = try ["openssl", "boringssl"].map {
            try client("client: {server_addr: \"a:1\", \(token), tls: {provider: \($0)}}")
        }
        #expect(SettingsChange.between(servers[0], servers[1]).lines == ["server.tls.provider: changed, needs a restart"])
        #expect(SettingsChange.between(clients[0], clients[1]).lines == ["client.tls.provider: changed, needs a restart"])
    }

    @Test func writingTheDefaultChangesNothing() throws {
        let written = try server("server: {\(token), tls: {provider: \(TLSProviderName.default)}}")
        #expect(SettingsChange.between(try server("server: {\(token)}"), written).isEmpty)
    }
}
