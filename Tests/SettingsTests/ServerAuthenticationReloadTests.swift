import Settings
import Testing

/// A reload that changes the authentication method locks no client out before the restart.
@Suite struct ServerAuthenticationReloadTests {
    private static let tokens = "allow_weak_token: true, tokens: [{id: a, token: weak}]"
    private static let others = "tokens: [{id: b, token_file: /b}]"
    private static let authority = "tls: {client_ca: /ca.crt}"

    private func settings(_ text: String) throws -> ServerSettings {
        let configEnvironment = ConfigEnvironment(environment: [:], hostName: "controller-1", userID: 0, files: SystemFiles())
        return try #require(SettingsLoader.check(text: "server: {\(text)}", name: "server.yaml", in: configEnvironment).server)
    }

    @Test(arguments: [
        (tokens, authority), (tokens, "\(others), \(authority)"), ("\(tokens), \(authority)", tokens), (authority, tokens),
    ])
    func whatRunsGoesOnWhole(before: String, after: String) throws {
        let running = try self.settings(before)
        let merged = try self.settings(after).keeping(running)
        #expect(merged.tokens == running.tokens && merged.tls == running.tls)
        #expect(merged.allowWeakToken == running.allowWeakToken)
    }

    /// Removing the last token also takes effect at once.
    @Test(arguments: ["\(others), \(authority)", authority]) func tokensBesideTheSameAuthorityChangeAtOnce(after: String) throws {
        let running = try self.settings("\(Self.tokens), \(Self.authority)")
        let wanted = try self.settings(after)
        let merged = wanted.keeping(running)
        #expect(merged.tokens == wanted.tokens && !merged.allowWeakToken)
    }
}
