import Addresses

/// Decodes `cluster`.
struct ClusterDecoder {
    let section: Section
    let context: DecodingContext
    private var report: Report { section.report }

    init(_ section: Section, _ context: DecodingContext) {
        self.section = section
        self.context = context
    }

    /// - Parameter address: `server.addr`.
    func decode(listening address: HostPort) -> ClusterSettings {
        let peer = Rule<HostPort>.address("10.0.0.11:\(address.port)", .ownCluster(listeningAt: address))
        let advertise = section.value("advertise", peer)
        let peers = section.list("peers", peer, most: Bounds.servers) ?? []
        if !section.has("peers") {
            report.problem(
                section.line, section.keyPath("peers"), "a cluster needs its voters, the same list on all servers",
                "list the servers, such as peers: [\"10.0.0.11:17000\", \"10.0.0.12:17000\", \"10.0.0.13:17000\"]")
        }
        if peers.isEmpty, section.has("peers"), !section.hasItems("peers") {
            report.problem(
                section.line(of: "peers"), section.keyPath("peers"), "the list is empty: no server could be elected",
                "list the servers, such as peers: [\"10.0.0.11:17000\", \"10.0.0.12:17000\", \"10.0.0.13:17000\"]")
        }
        report.duplicates(peers, what: "the peer", hint: "remove one of the two", same: ==)
        if context.isCheck, !peers.contains(where: { $0.value == advertise ?? address }) {
            report.notice(
                section.line(of: "peers"), section.keyPath("peers"),
                "this server is not among its own peers: it cannot bootstrap the cluster and has no vote until it is added; "
                    + "write server.cluster.advertise as it appears in peers, or run gotunnelctl cluster add")
        }
        var cluster = ClusterSettings(advertise: advertise, peers: peers.map(\.value), secrets: secrets())
        cluster.engine = section.value("engine", .word(ClusterSettings.Engine.self, example: "embedded")) ?? .embedded
        cluster.etcd = section.section("etcd").map { EtcdDecoder($0, context).decode(isSelected: cluster.engine == .etcd) }
        if cluster.engine == .etcd, !section.has("etcd") || section.isNull("etcd") {
            report.problem(
                section.line(of: "engine"), section.keyPath("etcd"), "engine: etcd needs the address of an etcd",
                "add it, such as etcd: {endpoints: [\"https://10.0.0.21:2379\"], ca: …, certificate: …, key: …}")
        }
        cluster.electionTimeout =
            section.value("election_timeout", .duration(.milliseconds(100)...Duration.seconds(60), example: "1s"))
            ?? cluster.electionTimeout
        cluster.onLeader = command("on_leader")
        cluster.onFollower = command("on_follower")
        section.finish()
        return cluster
    }

    /// `secret`, `secret_file` or `secrets`.
    private func secrets() -> [SecretSource] {
        let single = section.secretSource("secret", "secret_file", context)
        let listed = section.list("secrets", .secret, most: 16)
        let given = ["secret", "secret_file", "secrets"].filter(section.has)
        if given.isEmpty {
            report.problem(
                section.line, section.keyPath("secret_file"), "peers need a secret to authenticate each other",
                "name a file with the secret, such as secret_file: /etc/gotunnel/cluster-secret (openssl rand -hex 32 makes one)")
        }
        if let listed, listed.isEmpty, !section.hasItems("secrets") {
            report.problem(
                section.line(of: "secrets"), section.keyPath("secrets"),
                "the list is empty: peers could not authenticate each other",
                "name a file with the secret, such as secret_file: /etc/gotunnel/cluster-secret (openssl rand -hex 32 makes one)")
        }
        if given.contains("secrets"), given.count > 1 {
            report.problem(
                section.line(of: "secrets"), section.keyPath("secrets"), "\(given[0]) and secrets are both given", "keep secrets")
        }
        let sources =
            listed?.map { Found<SecretSource>(value: .inline($0.value), line: $0.line, path: $0.path) } ?? single.map { [$0] }
            ?? []
        for source in sources where context.isWeak(source.value) {
            report.problem(
                source.line, source.path, "this secret is weak", "generate one with openssl rand -hex 32, the same on all servers"
            )
        }
        return sources.map(\.value)
    }

    private func command(_ key: String) -> [String] {
        section.list(key, .argument.expanding(.verbatim), most: 64)?.map(\.value) ?? []
    }
}
