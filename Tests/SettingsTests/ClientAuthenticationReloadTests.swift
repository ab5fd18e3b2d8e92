import Settings
import Testing

/// A reload that changes the client's authentication method takes effect only after a restart.
@Suite struct ClientAuthenticationReloadTests {
    private static let token = "allow_weak_token: true, token: weak"
    private static let other = "token_file: /other"
    private static let certificate = "tls: {certificate: /c.crt, key: /c.key, ca: /ca.crt}"

    private func settings(_ text: String) throws -> ClientSettings {
        let configEnvironment = ConfigEnvironment(environment: [:], hostName: "worker-1", userID: 0, files: SystemFiles())
        let whole = "client: {server_addr: \"a:1\", \(text)}"
        return try #require(SettingsLoader.check(text: whole, name: "client.yaml", in: configEnvironment).client)
    }

    @Test(arguments: [(token, certificate), (certificate, token)])
    func whatRunsGoesOnWhole(before: String, after: String) throws {
        let running = try self.settings(before)
        let merged = try self.settings(after).keeping(running)
        #expect(merged.token == running.token && merged.tls == running.tls)
        #expect(merged.allowWeakToken == running.allowWeakToken)
    }

    @Test func anotherTokenIsTakenAtOnce() throws {
        let merged = try self.settings(Self.other).keeping(self.settings(Self.token))
        #expect(merged.token == .file("/other") && !merged.allowWeakToken)
    }
}
