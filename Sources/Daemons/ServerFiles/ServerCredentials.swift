import Daemon
import Foundation
import Identity
import Settings
import StateFiles
import TLSProviders
import TunnelTransport

/// A server's secrets and certificates, loaded from the configured sources.
package struct ServerCredentials: Sendable {
    package private(set) var links: LinkCredentials
    package let certificate: ServerCertificate
    package let ring: TokenRing
    /// Verifies client certificates; nil without `client_ca`.
    package let trust: CertificateTrust?
    /// The cluster secrets in the configuration.
    package let configuredSecrets: [Token]
    package private(set) var rotated: RotatedSecrets?
    /// This server dials its peers with it.
    package let peerTLS: TLSContext
    /// When its own certificate and the CA expire.
    package let expiries: [CertificateExpiry]

    /// The cluster secrets in use. The first is the one to dial with.
    package var clusterSecrets: [Token] { self.rotated?.secrets(for: self.configuredSecrets) ?? self.configuredSecrets }

    /// What this server accepts of its peers, starting with what it presents to them; empty without a cluster.
    package var peer: [PeerCredential] {
        guard let peers = self.links.authenticator.peers else { return [] }
        if peers.acceptsCertificates { return [.certificate(self.trust?.version)] }
        return self.clusterSecrets.map { .secret(AuthenticationKey($0, for: .clusterSecret)) }
    }

    package func using(_ rotated: RotatedSecrets) throws -> ServerCredentials {
        var credentials = self
        var rng = SystemRandomNumberGenerator()
        credentials.rotated = rotated
        credentials.links.authenticator.peers = try PeerCredentials(
            secrets: credentials.clusterSecrets, distinctFrom: [], using: &rng)
        return credentials
    }

    /// - Parameter now: the issue date, if a self-signed certificate has to be created.
    package static func load(
        _ settings: ServerSettings, _ configEnvironment: ConfigEnvironment, now: Date
    ) throws -> ServerCredentials {
        let certificate = try Self.certificate(settings, configEnvironment, now: now)
        let secrets = try Secrets(settings, configEnvironment, own: certificate)
        let provider = settings.tlsProvider
        let tls = try StartupError.naming("server.tls") {
            try TLSContext.acceptor(certificate, trust: secrets.trust, acceptsPeers: secrets.usesCertificates, provider: provider)
        }
        let links = LinkCredentials(
            tls: tls, certificate: certificate.fingerprint,
            authenticator: Authenticator(tokens: secrets.ring, peers: secrets.peers, trust: secrets.trust?.version))
        return ServerCredentials(
            links: links, certificate: certificate, ring: secrets.ring, trust: secrets.trust,
            configuredSecrets: secrets.configured, rotated: secrets.rotated,
            peerTLS: try TLSContext.dialer(
                certificate: secrets.usesCertificates ? certificate : nil, trust: secrets.usesCertificates ? secrets.trust : nil,
                provider: provider),
            expiries: [certificate.expiry, secrets.trust?.expiry].compactMap(\.self))
    }

    /// Throws what `load` would throw, and writes nothing.
    static func validate(_ settings: ServerSettings, _ configEnvironment: ConfigEnvironment) throws {
        _ = try Secrets(settings, configEnvironment, own: nil)
        let certificate =
            settings.tls?.certificate == nil
            ? try ServerCertificate.loadOwn(directory: settings.stateDirectory)
            : try Self.certificate(settings, configEnvironment, now: Date())
        // The TLS library is stricter about keys than the certificate parser, and has a configuration of its own.
        _ = try StartupError.naming("server.tls") {
            try certificate.map { try TLSContext.acceptor($0, trust: nil, provider: settings.tlsProvider) }
                ?? TLSContext.dialer(provider: settings.tlsProvider)
        }
    }

    fileprivate static func certificate(
        _ settings: ServerSettings, _ configEnvironment: ConfigEnvironment, now: Date
    ) throws -> ServerCertificate {
        guard let path = settings.tls?.certificate, let key = settings.tls?.key else {
            return try ServerCertificate.loadOrCreate(directory: settings.stateDirectory, name: settings.name, at: now)
        }
        return try ServerCertificate.load(
            certificate: path, key: key, credentials: configEnvironment.credentialsDirectory)
    }
}

extension ServerSettings {
    /// For tools that reach peers as this server (nil without a cluster), and the expiry of its certificates. Writes nothing.
    package func credentials(
        in configEnvironment: ConfigEnvironment
    ) throws -> (link: RequestLink?, expiries: [CertificateExpiry]) {
        let own = self.tls?.certificate == nil ? nil : try ServerCredentials.certificate(self, configEnvironment, now: Date())
        let secrets = try Secrets(self, configEnvironment, own: own)
        let tls = try TLSContext.dialer(
            certificate: secrets.usesCertificates ? own : nil, trust: secrets.usesCertificates ? secrets.trust : nil,
            provider: self.tlsProvider)
        return (
            secrets.peer.map { RequestLink(name: self.name, role: .server, credential: $0, tls: tls) },
            [own?.expiry, secrets.trust?.expiry].compactMap(\.self)
        )
    }
}

/// What a server authenticates clients and peers with: tokens, cluster secrets and a CA.
private struct Secrets {
    let ring: TokenRing
    let trust: CertificateTrust?
    let peers: PeerCredentials?
    let peer: DialerCredential?
    let configured: [Token]
    let rotated: RotatedSecrets?
    /// Whether peers authenticate with certificates that `trust` verifies.
    let usesCertificates: Bool

    init(_ settings: ServerSettings, _ configEnvironment: ConfigEnvironment, own: ServerCertificate?) throws {
        let trust = try settings.tls.flatMap { tls -> CertificateTrust? in
            guard let path = tls.clientCA else { return nil }
            guard let file = try StateFile.read(path, as: .open) else {
                throw StartupError(
                    "server.tls.client_ca: \(path) does not exist; create one with gotunnelctl pki init", .configuration)
            }
            return try CertificateTrust(file, rules: tls.rules, own: own)
        }
        var rng = SystemRandomNumberGenerator()
        let tokens = try settings.tokens.map { token in
            try StartupError.naming("server.\(token.id.map { "tokens (id \($0))" } ?? token.source.key)") {
                try Token(try token.source.read(in: configEnvironment).reveal(), allowWeak: settings.allowWeakToken)
            }
        }
        let entries = zip(settings.tokens, tokens).map { settings, token in
            TokenRing.Entry(
                token,
                clients: settings.clients.isEmpty ? nil : settings.clients,
                label: settings.id)
        }
        let configured =
            try settings.cluster?.secrets.map { source in
                try StartupError.naming("server.cluster.secret") { try Token(try source.read(in: configEnvironment).reveal()) }
            } ?? []
        let rotated = configured.isEmpty ? nil : try RotatedSecrets.load(directory: settings.stateDirectory)
        let others = rotated?.secrets(for: configured) ?? configured
        self.configured = configured
        self.rotated = rotated
        self.ring = try TokenRing(entries, for: .clientToken, distinctFrom: others, using: &rng)
        // With a CA and no cluster secret, peers present certificates of that CA.
        let usesCertificates = settings.cluster != nil && others.isEmpty && trust != nil
        self.peers = try settings.cluster.map { _ in
            try PeerCredentials(
                secrets: others, distinctFrom: tokens, acceptsCertificates: usesCertificates, using: &rng)
        }
        self.peer = settings.cluster == nil ? nil : others.first.map { .clusterSecret($0) } ?? .certificate
        self.trust = trust
        self.usesCertificates = usesCertificates
    }
}
