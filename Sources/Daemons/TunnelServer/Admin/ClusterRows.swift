import Addresses
import AdminModel
import ClusterAPI
import Support
import TunnelWire

extension ClusterView {
    var role: ServerStatus.Role {
        switch self.leadership?.role {
        case .leader: .leader
        case .candidate: .candidate
        case .learner: .learner
        case .follower, nil: .follower
        }
    }

    /// The names in the voter set; nil if the other engine runs.
    func servers(under engine: EngineKind) -> [ServerName]? {
        self.leadership?.engine == engine ? self.leadership?.voters.voters.map(\.name) : nil
    }

    /// The voters whose server now has another state directory, and so cannot cast the vote.
    var lostVotes: [ServerName] {
        guard let leadership = self.leadership, leadership.engine == .embedded else { return [] }
        return leadership.voters.voters.filter { voter in
            self.members.contains { $0.name == voter.name && $0.id != nil && $0.id != voter.id }
        }.map(\.name)
    }

    /// The other servers sorted by name, followed by the configured addresses that have not answered yet.
    func peers(
        besides own: ServerName, _ directory: ClusterDirectory, findings: [ServerName: [ReportedFinding]] = [:]
    ) -> [PeerStatus] {
        let software = Dictionary(
            directory.otherServers.map { ($0.member.name, $0.record?.software) }, uniquingKeysWith: { first, _ in first })
        let unanswered = self.unanswered.map { place in
            let address = "\(place.address.host):\(place.address.port)"
            return PeerStatus(name: address, addr: address, state: .unlinked, reason: place.problem)
        }
        return self.members.filter { $0.name != own }.map { member in
            let parts: (version: String, build: String?)? = software[member.name]?.map(Version.parts)
            var peer = PeerStatus(
                name: member.name, addr: member.addresses.first.map { "\($0.host):\($0.port)" } ?? "unknown",
                state: PeerStatus.State(rawValue: member.state.rawValue) ?? .suspect,
                rttSeconds: self.roundTrips[member.name]?.inSeconds, version: parts?.version)
            peer.build = parts?.build
            peer.findings = findings[member.name]
            if let problem = self.reports[member.name]?.diskProblem {
                peer.findings = [ReportedFinding(subject: "state_dir", message: problem)] + (peer.findings ?? [])
            }
            return peer
        } + unanswered
    }
}

extension ClusterChange {
    var command: ClusterCommand {
        switch self {
        case .bootstrap: .bootstrap
        case .add(let name): .addVoter(name)
        case .remove(let name): .removeVoter(name)
        case .transfer(let name): .transfer(name)
        case .migrate(let engine): .migrate(engine == .etcd ? .etcd : .embedded)
        }
    }

    var success: String {
        switch self {
        case .bootstrap: "the cluster is bootstrapped; see gotunnelctl leader"
        case .add(let name): "\(name) is a voter"
        case .remove(let name): "\(name) is no longer a voter"
        case .transfer(let name): "\(name ?? "another voter") was asked to take over as leader; see gotunnelctl leader"
        case .migrate(let engine): "the cluster runs on \(engine); server.cluster.engine should say so on every server"
        }
    }
}

extension ClientRow {
    /// A client whose sessions are all on other servers.
    init(_ name: String, _ record: ClientRecord, servers: [String]) {
        self.init(
            name: name, instance: record.instance.description, addr: record.address, servers: servers,
            since: Timestamp(milliseconds: Int64(clamping: record.since)), streams: 0,
            exposures: record.exposures.map(\.name))
    }
}

/// The exposures of all clients, wherever they are linked.
enum ClusterExposures {
    private struct Row {
        var port: Int?
        var isHealthy = false
        var servers: Set<String> = []
        var reason: String?
        var listener = ListenerOptions()
        var blockedOn: String?
    }

    static func rows(_ directory: ClusterDirectory, _ loops: PerLoop<ServerLoop>) async -> [ExposureRow] {
        let name = directory.name
        let own = await loops.map { loop in loop.sessions.all.flatMap { self.rows(of: $0, at: name) } }
        var rows = Dictionary(own.joined(), uniquingKeysWith: { _, last in last })
        for (client, owners) in directory.clientsElsewhere {
            for owner in owners {
                for exposure in owner.record.exposures {
                    let holder = PortHolder(client: client, exposure: exposure.name)
                    let assigned = directory.assignedPort(of: holder)
                    self.add(exposure, assigned, at: owner.server, to: &rows[holder, default: Row()])
                }
            }
        }
        let unbound = await loops.map { $0.ports.problems }.reduce(into: [:]) { $0.merge($1) { first, _ in first } }
        for (holder, row) in rows {
            // This server's own port does not reach the client, wherever that is linked.
            guard row.isHealthy, let number = row.port.flatMap({ UInt16(exactly: $0) }),
                case let port = ListenPort(number, isUDP: row.listener.isUDP),
                let problem = directory.conflict(on: port, for: holder, bind: row.listener.bind) ?? unbound[port]
            else { continue }
            rows[holder]?.isHealthy = false
            rows[holder]?.reason = "\(name): \(problem)"
            rows[holder]?.blockedOn = name
        }
        return rows.map { holder, row -> ExposureRow in
            var result = ExposureRow(
                client: holder.client, name: holder.exposure, port: row.port, healthy: row.isHealthy,
                servers: row.servers.sorted(),
                reason: row.isHealthy ? nil : row.reason, isUDP: row.listener.isUDP, bind: PortBinding(row.listener.bind).address,
                allowFrom: PortBinding(row.listener.bind).sources?.map(\.description))
            result.blockedOn = row.blockedOn
            return result
        }.sorted { ($0.client, $0.name) < ($1.client, $1.name) }
    }

    private static func rows(of session: ClientSession, at server: ServerName) -> [(PortHolder, Row)] {
        guard let registration = session.registration else { return [] }
        return registration.entries.map { entry in
            let reason =
                registration.problem(of: entry)
                ?? (!session.driver.isAttached
                    ? "its client has no link" : entry.declaration.isHealthy ? nil : "its target is down")
            let row = Row(
                port: entry.wantedPort.map { Int($0.number) }, isHealthy: reason == nil, servers: [server], reason: reason,
                listener: entry.declaration.listener)
            return (registration.holder(of: entry), row)
        }
    }

    private static func add(
        _ exposure: ExposureRecord, _ assigned: UInt16?, at server: ServerName, to row: inout Row
    ) {
        row.servers.insert(server)
        if row.port == nil, exposure.port != .none { row.listener = exposure.listener }
        switch exposure.port {
        case .none: break
        case .fixed(let port, _): row.port = row.port ?? Int(port)
        case .assigned: row.port = row.port ?? assigned.map(Int.init)
        }
        if exposure.isHealthy, exposure.port == .assigned, row.port == nil {
            // An exposure that awaits its port is published as healthy, so that all servers listen as soon as it has one.
            row.reason = row.reason ?? PortProblem.awaitsLeaderText
        } else if exposure.isHealthy {
            row.isHealthy = true
        } else {
            // Only the server that the client is linked to knows why the port is missing or refused.
            row.reason = row.reason ?? (row.port == nil ? "not active on \(server)" : "its target is down")
        }
    }
}

extension ClusterView {
    func policyDifferences(from name: ServerName) -> [PolicyDifference] {
        guard let own = self.reports[name]?.policy else { return [] }
        return self.reports.filter { $0.value.policy != own }.sorted { $0.key < $1.key }.map {
            PolicyDifference(server: $0.key, keys: $0.value.policy.differences(from: own))
        }
    }
}
