/// What a reload would change: the key paths that can be applied while running, and those that need a restart.
///
/// A secret or certificate file whose contents changed while its path did not is not seen here: a reload reads them again
/// in any case.
package struct SettingsChange: Sendable, Equatable {
    /// Key paths to apply now, in the order of the documentation.
    package private(set) var live: [String] = []
    /// Key paths that keep their old value until a restart.
    package private(set) var needsRestart: [String] = []

    package var isEmpty: Bool { live.isEmpty && needsRestart.isEmpty }

    /// One line per changed key, saying whether the change was applied.
    package var lines: [String] {
        self.live.map { "\($0): changed, applied" } + self.needsRestart.map { "\($0): changed, needs a restart" }
    }

    /// Adds keys whose files have new contents that were applied.
    package mutating func addContents(of keys: [String]) { live += keys.filter { !live.contains($0) } }

    private enum When { case live, restart }

    private mutating func add<Value: Equatable>(_ old: Value, _ new: Value, _ key: String, _ when: When) {
        guard old != new else { return }
        switch when {
        case .live: live.append(key)
        case .restart: needsRestart.append(key)
        }
    }

    /// Cluster peers and secrets apply from the next link on, and the engine's settings at once. Any other change to `cluster` needs a restart.
    private mutating func addCluster(_ old: ClusterSettings?, _ new: ClusterSettings?) {
        var old = old
        if let before = old?.peers, let after = new?.peers {
            add(before, after, "server.cluster.peers", .live)
            old?.peers = after
        }
        if let before = old?.secrets, let after = new?.secrets {
            add(before, after, "server.cluster.secrets", .live)
            old?.secrets = after
        }
        if let before = old, let after = new {
            add(before.engine, after.engine, "server.cluster.engine", .live)
            add(before.etcd, after.etcd, "server.cluster.etcd", .live)
            old?.engine = after.engine
            old?.etcd = after.etcd
        }
        add(old, new, "server.cluster", .restart)
    }

    private mutating func addRules(_ old: CertificateRules?, _ new: CertificateRules?, _ key: String) {
        guard let old, let new else { return }
        add(old.clusters, new.clusters, "\(key).cluster", .live)
        add(old.deniedNames, new.deniedNames, "\(key).deny_names", .live)
        add(old.deniedSerials, new.deniedSerials, "\(key).deny_serials", .live)
    }

    package static func between(_ old: ServerSettings, _ new: ServerSettings) -> SettingsChange {
        var change = SettingsChange()
        change.add(old.name, new.name, "server.name", .restart)
        change.add(old.address, new.address, "server.addr", .restart)
        let tokens: When = new.authenticates(like: old) ? .live : .restart
        change.add(old.tokens, new.tokens, "server.tokens", tokens)
        change.add(old.allowWeakToken, new.allowWeakToken, "server.allow_weak_token", tokens)
        change.add(old.stateDirectory, new.stateDirectory, "server.state_dir", .restart)
        change.add(old.log.level, new.log.level, "server.log_level", .live)
        change.add(old.log.format, new.log.format, "server.log_format", .restart)
        change.add(old.advertise, new.advertise, "server.advertise", .live)
        change.add(old.proxyProtocolFrom, new.proxyProtocolFrom, "server.proxy_protocol_from", .live)
        let files = { (tls: ServerTLSSettings?) in tls.map { [$0.certificate, $0.key, $0.clientCA] } }
        change.add(files(old.tls), files(new.tls), "server.tls", .restart)
        change.addRules(old.tls?.rules, new.tls?.rules, "server.tls")
        change.add(old.tlsProvider, new.tlsProvider, "server.tls.provider", .restart)
        change.add(old.clients, new.clients, "server.clients", .live)
        change.addCluster(old.cluster, new.cluster)
        change.add(old.services, new.services, "server.services", .live)
        change.add(old.exposures.bind, new.exposures.bind, "server.exposures.bind", .restart)
        change.add(old.exposures.allowBind, new.exposures.allowBind, "server.exposures.allow_bind", .live)
        change.add(old.exposures.ports, new.exposures.ports, "server.exposures.ports", .live)
        change.add(old.kubernetes, new.kubernetes, "server.kubernetes", .restart)
        change.add(old.egress?.listeners, new.egress?.listeners, "server.egress", .restart)
        change.add(old.egress?.direct ?? [], new.egress?.direct ?? [], "server.egress.direct", .live)
        change.add(old.admin, new.admin, "server.admin", .restart)
        change.add(old.drainTimeout, new.drainTimeout, "server.drain_timeout", .live)
        change.add(old.dialTimeout, new.dialTimeout, "server.dial_timeout", .live)
        change.add(old.replayBuffer, new.replayBuffer, "server.replay_buffer", .restart)
        change.add(old.isLowLatency, new.isLowLatency, "server.low_latency", .restart)
        change.add(old.congestionControl, new.congestionControl, "server.congestion_control", .restart)
        change.add(old.resumeWindow, new.resumeWindow, "server.resume_window", .restart)
        change.add(old.limits.clients, new.limits.clients, "server.limits.clients", .live)
        change.add(old.limits.streamsPerClient, new.limits.streamsPerClient, "server.limits.streams_per_client", .live)
        change.add(old.limits.flowsPerClient, new.limits.flowsPerClient, "server.limits.flows_per_client", .live)
        change.add(old.limits.streamsPerTarget, new.limits.streamsPerTarget, "server.limits.streams_per_target", .live)
        change.add(old.limits.handshakes, new.limits.handshakes, "server.limits.handshakes", .live)
        change.add(old.limits.memoryBudget, new.limits.memoryBudget, "server.limits.memory_budget", .live)
        change.add(old.limits.bandwidthPerClient, new.limits.bandwidthPerClient, "server.limits.bandwidth_per_client", .live)
        return change
    }

    package static func between(_ old: ClientSettings, _ new: ClientSettings) -> SettingsChange {
        var change = SettingsChange()
        change.add(old.name, new.name, "client.name", .restart)
        let token: When = new.authenticates(like: old) ? .live : .restart
        change.add(old.token, new.token, "client.token", token)
        change.add(old.allowWeakToken, new.allowWeakToken, "client.allow_weak_token", token)
        change.add(old.servers, new.servers, "client.server_addrs", .live)
        change.add(old.websocketCAFile, new.websocketCAFile, "client.websocket_ca_file", .live)
        change.add(old.proxy, new.proxy, "client.proxy", .live)
        change.add(old.links, new.links, "client.links", .live)
        change.add(old.forwards, new.forwards, "client.forwards", .live)
        change.add(old.exposures, new.exposures, "client.exposures", .live)
        change.add(old.addresses, new.addresses, "client.addresses", .live)
        change.add(old.routes, new.routes, "client.routes", .live)
        change.add(old.kubernetes, new.kubernetes, "client.kubernetes", .restart)
        change.add(old.heartbeatInterval, new.heartbeatInterval, "client.heartbeat_interval", .restart)
        change.add(old.heartbeatTimeout, new.heartbeatTimeout, "client.heartbeat_timeout", .restart)
        change.add(old.healthCheckInterval, new.healthCheckInterval, "client.health_check_interval", .live)
        change.add(old.serverName, new.serverName, "client.server_name", .live)
        change.add(old.serverPins, new.serverPins, "client.server_pins", .restart)
        let files = { (tls: ClientTLSSettings?) in tls.map { [$0.certificate, $0.key, $0.ca] } }
        change.add(files(old.tls), files(new.tls), "client.tls", .restart)
        change.addRules(old.tls?.rules, new.tls?.rules, "client.tls")
        change.add(old.tlsProvider, new.tlsProvider, "client.tls.provider", .restart)
        change.add(old.stateDirectory, new.stateDirectory, "client.state_dir", .restart)
        change.add(old.log.level, new.log.level, "client.log_level", .live)
        change.add(old.log.format, new.log.format, "client.log_format", .restart)
        change.add(old.admin, new.admin, "client.admin", .restart)
        change.add(old.dialTimeout, new.dialTimeout, "client.dial_timeout", .live)
        change.add(old.replayBuffer, new.replayBuffer, "client.replay_buffer", .restart)
        change.add(old.isLowLatency, new.isLowLatency, "client.low_latency", .restart)
        change.add(old.congestionControl, new.congestionControl, "client.congestion_control", .restart)
        change.add(old.resumeWindow, new.resumeWindow, "client.resume_window", .restart)
        change.add(old.memoryBudget, new.memoryBudget, "client.limits.memory_budget", .live)
        return change
    }
}

extension ServerSettings {
    /// Whether it trusts the same client CA as `other`.
    ///
    /// A new CA needs a restart. Token changes made with it wait too, or clients that are moving between tokens and
    /// certificates would be locked out until then.
    package func authenticates(like other: ServerSettings) -> Bool { tls?.clientCA == other.tls?.clientCA }
}

extension ClientSettings {
    /// Whether it uses the same authentication method as `other`, token or certificate. Switching needs a restart.
    package func authenticates(like other: ClientSettings) -> Bool { (tls == nil) == (other.tls == nil) }
}
