extension Topology {
    /// The YAML configuration of a node; nil if there is no such node.
    package func configuration(_ id: String) -> String? {
        self.server(id).map { self.configuration(of: $0) } ?? self.client(id).map { self.configuration(of: $0) }
    }

    private func configuration(of server: Server) -> String {
        var section = self.section(server.id, name: server.name, adminAddress: server.adminAddress, server.extraLines)
        section.add("addr", quoted(server.address))
        let bind = server.exposureBind.map { ["bind: \(quoted($0))"] } ?? []
        let ports = server.exposurePorts.isEmpty ? [] : ["ports: \(list(server.exposurePorts.map(quoted)))"]
        section.add("exposures", mapping: bind + ports)
        let tokens = server.tokens.map { token in
            let clients = token.clients.isEmpty ? "" : ", clients: \(list(token.clients))"
            return "{id: \(token.id), token_file: \(self.reference(to: token.secret))\(clients)}"
        }
        section.add("tokens", tokens.isEmpty ? nil : list(tokens))
        let services = server.services.flatMap { ["\($0.name):"] + indented(["targets: [\(quoted($0.target))]"] + $0.extraLines) }
        section.add("services", block: services)
        if let cluster = server.cluster {
            var lines = ["peers: \(list(cluster.peers.map(quoted)))", "secret_file: \(self.reference(to: cluster.secret))"]
            if let engine = cluster.engine { lines.append("engine: \(engine)") }
            if let etcd, let endpoints = self.etcdEndpoints[server.id] {
                lines.append("etcd: \(etcd.settings(endpoints: endpoints))")
            }
            section.add("cluster", block: lines + cluster.extraLines)
        }
        return section.text(.server)
    }

    private func configuration(of client: Client) -> String {
        var section = self.section(client.id, name: client.name, adminAddress: nil, client.extraLines)
        section.add("server_addrs", list(client.servers.map(quoted)))
        section.add("links", client.links.map { "\($0)" })
        section.add("token_file", client.token.map { self.reference(to: $0) })
        section.add("forwards", block: client.forwards.map { "- {listen: \(quoted($0.listen)), service: \($0.service)}" })
        let exposures = client.exposures.map {
            "- {name: \($0.name), target: \(quoted($0.target)), remote_port: \($0.remotePort)}"
        }
        section.add("exposures", block: exposures)
        return section.text(.client)
    }

    /// The keys that servers and clients share.
    private func section(_ id: String, name: String, adminAddress: String?, _ extraLines: [String]) -> Section {
        // Under the installed units the programs must find these paths by their defaults.
        let usesDefaultPaths = self.supervision == .installedUnits
        var section = Section(extraLines: extraLines)
        section.add("name", name)
        section.add("state_dir", usesDefaultPaths ? nil : quoted(self.stateDirectory(id)))
        let socket = usesDefaultPaths ? [] : ["socket: \(quoted(self.adminSocket(id)))"]
        section.add("admin", mapping: socket + (adminAddress.map { ["addr: \(quoted($0))"] } ?? []))
        section.add("log_format", self.logsJSON ? "json" : nil)
        return section
    }

    /// The path at which a program reads a secret. systemd passes secrets as credentials.
    private func reference(to secret: String) -> String {
        quoted(self.supervision == .none ? self.file(secret) : "$CREDENTIALS_DIRECTORY/secret_\(secret)")
    }
}

/// The `server` or `client` section. Leaves out keys that have no value or that `extraLines` sets.
private struct Section {
    let extraLines: [String]
    var lines: [String] = []

    mutating func add(_ key: String, _ value: String?) {
        if let value, !self.isOverridden(key) { self.lines.append("\(key): \(value)") }
    }

    mutating func add(_ key: String, mapping entries: [String]) {
        self.add(key, entries.isEmpty ? nil : "{\(entries.joined(separator: ", "))}")
    }

    mutating func add(_ key: String, block: [String]) {
        if !block.isEmpty, !self.isOverridden(key) { self.lines += ["\(key):"] + indented(block) }
    }

    func text(_ role: Topology.Role) -> String {
        (["\(role.rawValue):"] + indented(self.lines + self.extraLines)).joined(separator: "\n") + "\n"
    }

    private func isOverridden(_ key: String) -> Bool { self.extraLines.contains { $0.hasPrefix("\(key):") } }
}

private func quoted(_ text: String) -> String { "\"\(text)\"" }
private func list(_ items: [String]) -> String { "[\(items.joined(separator: ", "))]" }
private func indented(_ lines: [String]) -> [String] { lines.map { "  \($0)" } }
