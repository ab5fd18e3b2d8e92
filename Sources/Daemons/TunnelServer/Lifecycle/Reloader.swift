import ClusterEtcd
import ClusterRecords
import Daemon
import Foundation
import Identity
import Logging
import NIOCore
import NodeNetwork
import Observability
import ServerFiles
import Settings
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Reads the configuration again and applies what can change without a restart. An invalid file changes nothing.
final class Reloader: Sendable {
    let certificates: CertificateWatch
    let path: String
    private let configEnvironment: ConfigEnvironment
    private let settings: Live<ServerSettings>
    private let budget: MemoryBudget
    private let logger: Logger
    private let access: AccessEnforcer
    private let links: LinkServer
    private let egress: EgressListeners
    private let cluster: ServerCluster
    private let announcer: Announcer
    private let nodeDevice: NodeDevice?
    private let turns: SerialQueue

    init(
        path: String, configEnvironment: ConfigEnvironment, settings: Live<ServerSettings>, budget: MemoryBudget,
        access: AccessEnforcer, turns: SerialQueue,
        links: LinkServer, egress: EgressListeners, cluster: ServerCluster, announcer: Announcer, nodeDevice: NodeDevice?,
        logger: Logger
    ) {
        self.certificates = CertificateWatch(access.credentials.current.expiries, logger: logger)
        self.path = path
        self.configEnvironment = configEnvironment
        self.settings = settings
        self.budget = budget
        self.logger = logger
        self.access = access
        self.links = links
        self.egress = egress
        self.cluster = cluster
        self.announcer = announcer
        self.nodeDevice = nodeDevice
        self.turns = turns
    }

    /// Returns one line for each change.
    func reload() async throws -> [String] { try await self.turns.run { try await self.loadAndApply() } }

    private func loadAndApply() async throws -> [String] {
        let loaded = try SettingsLoader.loadServer(path: self.path, in: self.configEnvironment)
        let old = self.settings.current
        var change = SettingsChange.between(old, loaded.settings)
        // Also the settings that wait for a restart, or that restart would fail.
        try StartupCheck.files(loaded.settings, self.configEnvironment)
        let settings = loaded.settings.keeping(old)
        let credentials = try ServerCredentials.load(settings, self.configEnvironment, now: Date())
        let etcd = try EtcdAccess.load(settings.cluster, in: self.configEnvironment)
        self.egress.useCertificates(of: try EgressListeners(settings, self.configEnvironment))

        // Nothing throws from here on.
        change.addContents(of: credentials.links.changedKeys(since: self.access.credentials.current.links))
        let ended = await self.access.use(settings, credentials)
        self.links.setHandshakeLimit(settings.limits.handshakes)
        self.budget.setLimit(settings.limits.memoryBudget)
        self.nodeDevice?.set(interfaceRoles: settings.kubernetes?.nodeNetwork.interfaceRoles ?? [:])
        LogSetup.setLevel(settings.log.level.loggerLevel)
        self.certificates.replace(credentials.expiries)
        if self.cluster.use(etcd, settings) { change.addContents(of: ["server.cluster.etcd"]) }
        self.cluster.configure(settings)
        self.links.setPeerAddresses(Set(settings.otherPeers.map(\.host)))
        self.announcer.publishServer()
        self.announcer.announceServers()
        let revoked = ended == 0 ? [] : ["server.tls: sessions ended because their certificate is no longer accepted: \(ended)"]
        let lines = loaded.notices.map(\.rendered) + revoked + change.lines
        for line in lines { self.logger.notice("configuration reloaded", metadata: ["change": "\(line)"]) }
        return lines
    }
}

extension LinkCredentials {
    /// The keys whose files have other contents than under `old`, which a comparison of the settings cannot see.
    func changedKeys(since old: LinkCredentials) -> [String] {
        let tokens = self.authenticator.tokens
        let oldTokens = old.authenticator.tokens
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
