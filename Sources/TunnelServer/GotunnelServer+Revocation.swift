import Identity
import TunnelTransport
import TunnelWire

extension GotunnelServer {
    /// Ends the sessions whose certificate `trust` does not accept. The signatures are checked beside the event loops.
    /// - Returns: one line for the reload's report, if any session was ended.
    func endRevokedSessions(by trust: CertificateTrust?) async -> [String] {
        guard let trust else { return [] }
        let version = trust.version
        let outdated = await self.eachLoop { loop in loop.sessions.compactMap(\.certificate).filter { $0.trust != version } }
        var ended = 0
        for certificate in outdated.joined() {
            guard let refusal = await trust.refusal(of: certificate) else { continue }
            ended += await self.eachLoop { loop in
                // The client may have come back with another certificate meanwhile.
                guard let session = loop.session(named: certificate.identity.name), session.certificate == certificate else {
                    return 0
                }
                session.driver.end(.closedHere(.forbidden, refusal.description))
                return 1
            }.reduce(0, +)
        }
        return ended == 0 ? [] : ["server.tls: sessions ended because their certificate is no longer accepted: \(ended)"]
    }
}

extension LinkCredentials {
    /// The keys whose files have other contents than under `old`, which a comparison of the settings cannot see.
    func changedKeys(since old: LinkCredentials) -> [String] {
        let (tokens, oldTokens) = (self.authenticator.tokens, old.authenticator.tokens)
        let changes = [
            ("server.tokens", tokens.ids != oldTokens.ids || !oldTokens.removedIDs(by: tokens).isEmpty),
            ("server.tls.certificate", self.certificate != old.certificate),
            ("server.tls.client_ca", self.authenticator.trust?.authorities != old.authenticator.trust?.authorities),
        ]
        return changes.filter(\.1).map(\.0)
    }
}
