import Addresses

/// `server.cluster`.
package struct ClusterSettings: Sendable, Equatable {
    /// The consensus implementation.
    package enum Engine: String, Sendable, CaseIterable {
        case embedded, etcd
    }

    /// Where peers reach this server.
    package var advertise: HostPort?
    /// The voters, the same on all servers, at most 64.
    package var peers: [HostPort]
    /// The secrets that authenticate peers: the first is used, the others are still accepted.
    package var secrets: [SecretSource]
    /// For a new cluster. An existing one changes its engine only by a migration.
    package var engine = Engine.embedded
    /// `engine: etcd` needs this section.
    package var etcd: EtcdSettings?
    /// Default 1 s.
    package var electionTimeout = Duration.seconds(1)
    /// The program and arguments to run on becoming leader; empty for none.
    package var onLeader: [String] = []
    /// The same on losing leadership, and at startup.
    package var onFollower: [String] = []

    package init(advertise: HostPort?, peers: [HostPort], secrets: [SecretSource]) {
        self.advertise = advertise
        self.peers = peers
        self.secrets = secrets
    }
}

/// How to reach an etcd.
package struct EtcdSettings: Sendable, Equatable {
    /// URLs without a path.
    package var endpoints: [String]
    /// PEM files.
    package var ca: String?
    /// The certificate to authenticate with.
    package var certificate: String?
    /// The private key of `certificate`.
    package var key: String?
    /// The key prefix; it ends with a slash.
    package var prefix: String
    /// For an etcd with authentication, whose JSON gateway takes no user name from the certificate.
    package var user: String?
    package var password: SecretSource?

    package static let defaultPrefix = "/gotunnel/"

    package init(
        endpoints: [String], ca: String?, certificate: String?, key: String?, prefix: String, user: String?,
        password: SecretSource?
    ) {
        self.endpoints = endpoints
        self.ca = ca
        self.certificate = certificate
        self.key = key
        self.prefix = prefix
        self.user = user
        self.password = password
    }

    /// Nil unless `text` is a URL with a port and no path.
    package static func endpoint(_ text: String) -> String? {
        guard let scheme = ["https://", "http://"].first(where: text.lowercased().hasPrefix) else { return nil }
        let authority = text.dropFirst(scheme.count).dropLast(text.hasSuffix("/") ? 1 : 0)
        return HostPort(String(authority)).map { "\(scheme)\($0)" }
    }

    /// Without the slash, `/gotunnel` would also cover the keys of `/gotunnel-test`.
    package static func isValid(prefix: String) -> Bool { prefix.hasSuffix("/") && (2...200).contains(prefix.utf8.count) }
}
