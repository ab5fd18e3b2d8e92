extension ServerSettings: KeyedSettings {
    package static var role: Role { .server }

    package static var keys: [SettingsKey<Self>] {
        typealias Key = SettingsKey<Self>
        // A new CA needs a restart. Token changes made with it wait too, or clients that are moving between tokens and
        // certificates would be locked out until then.
        let withSameCA = Key.Effect.liveUnless { $0.tls?.clientCA != $1.tls?.clientCA }
        return [
            Key("name", \.name, .restart),
            Key("addr", \.address, .restart),
            Key("tokens", \.tokens, withSameCA, or: "token", "token_file", "tokens_file"),
            Key("allow_weak_token", \.allowWeakToken, withSameCA),
            Key("state_dir", \.stateDirectory, .restart),
            Key("log_level", \.log.level, .live),
            Key("log_format", \.log.format, .restart, or: "log_lang"),
            Key("advertise", \.advertise, .live),
            Key("proxy_protocol_from", \.proxyProtocolFrom, .live),
            Key("tls.cluster", in: \.tls, \.rules.clusters, withSameCA),
            Key("tls.deny_names", in: \.tls, \.rules.deniedNames, withSameCA),
            Key("tls.deny_serials", in: \.tls, \.rules.deniedSerials, withSameCA),
            Key("tls", \.tls, .restart),
            Key("tls.provider", \.tlsProvider, .restart),
            Key("clients", \.clients, .live),
            Key("cluster.peers", in: \.cluster, \.peers, .live),
            Key("cluster.secrets", in: \.cluster, \.secrets, .live),
            Key("cluster.engine", in: \.cluster, \.engine, .live),
            Key("cluster.etcd", in: \.cluster, \.etcd, .live),
            Key("cluster", \.cluster, .restart),
            Key("services", \.services, .live),
            Key("exposures.bind", \.exposures.bind, .restart),
            Key("exposures.allow_bind", \.exposures.allowBind, .live),
            Key("exposures.ports", \.exposures.ports, .live),
            Key("kubernetes.interfaces", in: \.kubernetes, \.nodeNetwork.interfaceRoles, .live),
            Key("kubernetes", \.kubernetes, .restart),
            Key("egress.direct", in: \.egress, \.direct, .live),
            Key("egress", \.egress, .restart),
            Key("admin", \.admin, .restart),
            Key("drain_timeout", \.drainTimeout, .live),
            Key("dial_timeout", \.dialTimeout, .live),
            Key("replay_buffer", \.replayBuffer, .restart),
            Key("low_latency", \.isLowLatency, .restart),
            Key("congestion_control", \.congestionControl, .restart),
            Key("resume_window", \.resumeWindow, .restart),
            Key("limits.clients", \.limits.clients, .live),
            Key("limits.streams_per_client", \.limits.streamsPerClient, .live),
            Key("limits.flows_per_client", \.limits.flowsPerClient, .live),
            Key("limits.streams_per_target", \.limits.streamsPerTarget, .live),
            Key("limits.handshakes", \.limits.handshakes, .live),
            Key("limits.memory_budget", \.limits.memoryBudget, .live),
            Key("limits.bandwidth_per_client", \.limits.bandwidthPerClient, .live),
        ]
    }

    package var entryNames: KeyValuePairs<String, [String]> {
        [
            "tokens": self.tokens.compactMap(\.id),
            "services": self.services.map(\.name),
            "clients": self.clients?.map(\.pattern.description) ?? [],
        ]
    }

    package var certificateRules: CertificateRules? {
        get { self.tls?.rules }
        set { self.tls?.rules = newValue ?? CertificateRules() }
    }
}
