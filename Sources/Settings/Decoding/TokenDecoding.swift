/// Decodes where the tokens of a section come from.
struct TokenDecoder {
    let section: Section
    let context: DecodingContext
    private var report: Report { section.report }

    init(_ section: Section, _ context: DecodingContext) {
        self.section = section
        self.context = context
    }

    /// The tokens of a server: those of its configuration, then those of `tokens_file`. Without `required`, there may be none.
    func serverTokens(weakAllowed: Bool, required: Bool) -> [TokenSettings] {
        configuredTokens(weakAllowed: weakAllowed, required: required && !section.has("tokens_file"))
            + fileTokens(weakAllowed: weakAllowed)
    }

    private func fileTokens(weakAllowed: Bool) -> [TokenSettings] {
        guard let path = section.filePath("tokens_file", "/etc/gotunnel/tokens", context), context.readsFiles else { return [] }
        do {
            return try TokensFile.read(path.value, in: context.configEnvironment, weakAllowed: weakAllowed)
        } catch {
            report.problem(path.line, path.path, error.message, error.hint)
            return []
        }
    }

    /// `token`, `token_file` or `tokens`, else `$GOTUNNEL_TOKEN`.
    private func configuredTokens(weakAllowed: Bool, required: Bool) -> [TokenSettings] {
        let single = section.secretSource("token", "token_file", context)
        let listed = section.sections(
            "tokens", example: "{id: worker-1, token_file: /etc/gotunnel/worker-1.token}", most: Bounds.tokens)
        if listed != nil, section.has("token") || section.has("token_file") {
            let other = section.has("token") ? "token" : "token_file"
            report.problem(
                section.line(of: other), section.keyPath(other), "\(other) and tokens are both given", "move it into tokens")
            return []
        }
        if let single {
            section.noteStrength(of: single, weakAllowed: weakAllowed, context)
            return [TokenSettings(source: single.value)]
        }
        // An empty list leaves the enrolled workers.
        if let listed { return tokens(listed, weakAllowed: weakAllowed) }
        return fallback(required: required).map { [TokenSettings(source: $0)] } ?? []
    }

    /// `token` or `token_file` of a client, else `$GOTUNNEL_TOKEN`.
    func clientToken(weakAllowed: Bool, required: Bool) -> SecretSource? {
        if let single = section.secretSource("token", "token_file", context) {
            section.noteStrength(of: single, weakAllowed: weakAllowed, context)
            return single.value
        }
        return required ? fallback(required: true) : nil
    }

    private static let advice =
        "write token_file: /etc/gotunnel/token (gotunnelctl token new generates one) or set $\(SecretSource.variable)"

    private func fallback(required: Bool) -> SecretSource? {
        // A key that is present but invalid has been reported already.
        if ["token", "token_file", "tokens", "tokens_file"].contains(where: section.has) { return nil }
        if context.configEnvironment.variable(SecretSource.variable) != nil { return .environment }
        if required, !context.isForeign {
            report.problem(section.line, section.keyPath("token_file"), "there is no token", Self.advice)
        }
        return nil
    }

    private func tokens(_ listed: [Section], weakAllowed: Bool) -> [TokenSettings] {
        var ids: [String: Found<String>] = [:]
        var result: [TokenSettings] = []
        for entry in listed {
            let id = entry.found("id", .label)
            if !entry.has("id") {
                report.problem(entry.line, entry.keyPath("id"), "each entry of tokens needs an id", "write id: worker-1")
            }
            let source = entry.secretSource("token", "token_file", context)
            if source == nil, !entry.has("token"), !entry.has("token_file") {
                report.problem(
                    entry.line, entry.keyPath("token_file"), "there is no token", "write token_file: /etc/gotunnel/worker-1.token"
                )
            }
            let clients = entry.list("clients", .pattern)?.map(\.value) ?? []
            // Commenting out the last name must not make the token valid for every name.
            if entry.isNull("clients") {
                report.problem(
                    entry.line(of: "clients"), entry.keyPath("clients"), "it has no value",
                    "name the clients that may use this token, or write clients: [\"*\"] for any")
            }
            entry.finish()
            if let id, let earlier = ids.updateValue(id, forKey: id.value) {
                report.duplicates([earlier, id], what: "the id", hint: "choose another id", same: ==)
            }
            guard let source else { continue }
            entry.noteStrength(of: source, weakAllowed: weakAllowed, context)
            result.append(TokenSettings(id: id?.value, source: source.value, clients: clients))
        }
        return result
    }
}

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
        let advertise = section.value("advertise", .address("10.0.0.11:17000"))
        let peers = section.list("peers", .address("10.0.0.11:17000"), most: Bounds.servers) ?? []
        if !section.has("peers") {
            report.problem(
                section.line, section.keyPath("peers"), "a cluster needs its voters, the same list on all servers",
                "write peers: [\"10.0.0.11:17000\", \"10.0.0.12:17000\", \"10.0.0.13:17000\"]")
        }
        if peers.isEmpty, section.has("peers"), !section.hasItems("peers") {
            report.problem(
                section.line(of: "peers"), section.keyPath("peers"), "the list is empty: no server could be elected",
                "write peers: [\"10.0.0.11:17000\", \"10.0.0.12:17000\", \"10.0.0.13:17000\"]")
        }
        report.duplicates(peers, what: "the peer", hint: "remove one of the two", same: ==)
        if context.isCheck, !peers.contains(where: { $0.value == advertise ?? address }) {
            report.notice(
                section.line(of: "peers"), section.keyPath("peers"),
                "this server is not among its own peers: it cannot bootstrap the cluster and has no vote until it is added; "
                    + "write server.cluster.advertise as it appears in peers, or run gotunnelctl cluster add")
        }
        var cluster = ClusterSettings(advertise: advertise, peers: peers.map(\.value), secrets: secrets())
        cluster.engine = engine()
        cluster.etcd = section.section("etcd").map(etcd)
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
                "write secret_file: /etc/gotunnel/cluster-secret (openssl rand -hex 32 makes one)")
        }
        if listed?.isEmpty == true, !section.hasItems("secrets") {
            report.problem(
                section.line(of: "secrets"), section.keyPath("secrets"),
                "the list is empty: peers could not authenticate each other",
                "write secret_file: /etc/gotunnel/cluster-secret (openssl rand -hex 32 makes one)")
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

    private func engine() -> ClusterSettings.Engine {
        guard let node = section.node("engine") else { return .embedded }
        if case .mapping = node.content {
            refuseEtcd(line: node.line)
            return .etcd
        }
        let engine = section.value("engine", .word(ClusterSettings.Engine.self, example: "embedded")) ?? .embedded
        if engine == .etcd { refuseEtcd(line: node.line) }
        return engine
    }

    /// An error, because ignoring the key would silently run a different engine.
    private func refuseEtcd(line: Int) {
        section.report.problem(line, section.keyPath("engine"), "not implemented", "write engine: embedded")
    }

    private func etcd(_ section: Section) -> EtcdSettings {
        let endpoints = section.list("endpoints", .argument)?.map(\.value) ?? []
        let etcd = EtcdSettings(
            endpoints: endpoints, ca: section.file("ca", "/etc/kubernetes/pki/etcd/ca.crt", context),
            certificate: section.file("certificate", "/etc/gotunnel/etcd.crt", context),
            key: section.file("key", "/etc/gotunnel/etcd.key", isPrivate: true, context),
            prefix: section.value("prefix", .argument) ?? "/gotunnel/")
        section.finish()
        return etcd
    }

    private func command(_ key: String) -> [String] {
        section.list(key, .argument.expanding(.verbatim), most: 64)?.map(\.value) ?? []
    }
}
