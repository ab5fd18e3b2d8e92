import ClusterEtcd
import Daemon
import Enrolment
import Foundation
import Identity
import Logging
import NIOCore
import Observability
import Settings
import Synchronization
import TunnelTransport
import TunnelWire

/// Reads the configuration again and applies what can change without a restart. An invalid file changes nothing.
final class Reloader: Sendable {
    let certificates: CertificateWatch
    private let path: String
    private let configEnvironment: ConfigEnvironment
    private let shared: SharedState
    private let loops: PerLoop<ServerLoop>
    private let links: LinkServer
    private let egress: EgressListeners
    private let cluster: ServerCluster
    private let announcer: Announcer
    private let tokens: Live<TokenRing>
    private let turns = ReloadQueue()

    init(
        path: String, configEnvironment: ConfigEnvironment, credentials: ServerCredentials, shared: SharedState,
        loops: PerLoop<ServerLoop>, links: LinkServer, egress: EgressListeners, cluster: ServerCluster, announcer: Announcer
    ) {
        self.certificates = CertificateWatch(credentials.expiries, logger: shared.logger)
        self.path = path
        self.configEnvironment = configEnvironment
        self.shared = shared
        self.loops = loops
        self.links = links
        self.egress = egress
        self.cluster = cluster
        self.announcer = announcer
        self.tokens = Live(credentials.ring)
    }

    /// Returns one line for each change.
    func reload() async throws -> [String] { try await self.turns.run { try await self.loadAndApply() } }

    private func loadAndApply() async throws -> [String] {
        let loaded = try SettingsLoader.loadServer(path: self.path, in: self.configEnvironment)
        let old = self.shared.settings.current
        var change = SettingsChange.between(old, loaded.settings)
        // Also the settings that wait for a restart, or that restart would fail.
        try StartupCheck.files(loaded.settings, self.configEnvironment)
        let settings = loaded.settings.keeping(old)
        let credentials = try ServerCredentials.load(settings, self.configEnvironment, now: Date())
        let etcd = try EtcdAccess.load(settings.cluster, in: self.configEnvironment)
        self.egress.useCertificates(of: try EgressListeners(settings, self.configEnvironment))

        // Nothing throws from here on.
        self.shared.settings.replace(with: settings)
        change.addContents(of: credentials.links.changedKeys(since: self.links.replace(credentials.links)))
        self.links.setHandshakeLimit(settings.limits.handshakes)
        self.shared.budget.setLimit(settings.limits.memoryBudget)
        self.shared.rules.replace(with: ServerRules(settings))
        self.shared.services.replace(settings.services)
        LogSetup.setLevel(settings.log.level.loggerLevel)
        self.certificates.replace(credentials.expiries)
        let replaced = Set(self.tokens.current.removedIDs(by: credentials.ring))
        self.tokens.replace(with: credentials.ring)
        self.shared.proof.replace(tls: credentials.peerTLS, credential: credentials.peer)
        if self.cluster.use(etcd, settings) { change.addContents(of: ["server.cluster.etcd"]) }
        self.cluster.configure(settings)
        self.links.setPeerAddresses(Set(settings.otherPeers.map(\.host)))
        self.announcer.publishServer()
        self.announcer.announceServers()
        await self.enforceRules(replacing: replaced)
        settings.prefetchTargets(on: self.loops.all[0].eventLoop)
        let lines = loaded.notices.map(\.rendered) + (await self.endRevokedSessions(by: credentials.trust)) + change.lines
        for line in lines { self.shared.logger.notice("configuration reloaded", metadata: ["change": "\(line)"]) }
        return lines
    }

    /// Ends the sessions and streams that the current rules forbid.
    /// - Parameter replaced: the ids of tokens whose secret has changed.
    func enforceRules(replacing replaced: Set<String> = []) async {
        let (tokens, enrolment) = (self.tokens.current, self.shared.enrolment)
        await self.loops.map { loop in
            loop.applyRules { id, client in
                enrolment.worker(client)?.key.tokenID == id
                    || !replaced.contains(id) && tokens.stillPermits(tokenID: id, client: client)
            }
        }
    }

    /// Ends the sessions whose certificate `trust` does not accept. The signatures are checked off the event loops.
    /// - Returns: one line for the reload's report, if any session was ended.
    private func endRevokedSessions(by trust: CertificateTrust?) async -> [String] {
        guard let trust else { return [] }
        let version = trust.version
        let outdated = await self.loops.map { loop in loop.sessions.all.compactMap(\.certificate).filter { $0.trust != version } }
        var ended = 0
        for certificate in outdated.joined() {
            guard let refusal = await trust.refusal(of: certificate) else { continue }
            ended += await self.loops.map { loop in
                // The client may have come back with another certificate meanwhile.
                let sessions = loop.sessions.all(named: certificate.identity.name).filter { $0.certificate == certificate }
                for session in sessions { session.driver.end(.closedHere(.forbidden, refusal.description)) }
                return sessions.count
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

extension ServerSettings {
    /// Resolves the names of the services' targets, so that the first stream does not wait for DNS.
    func prefetchTargets(on eventLoop: any EventLoop) {
        NameResolver.ofTargets.prefetch(
            self.services.flatMap(\.targets).compactMap { $0.hostPort?.host.description }, on: eventLoop)
    }
}
