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
    package var engine = Engine.embedded
    /// For `engine: etcd`.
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
    /// URLs.
    package var endpoints: [String]
    /// PEM files.
    package var ca: String?
    /// The certificate to authenticate with.
    package var certificate: String?
    /// Its private key.
    package var key: String?
    /// The key prefix.
    package var prefix: String
}
