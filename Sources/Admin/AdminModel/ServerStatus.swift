import Support

/// `GET /v1/status` of a server.
///
/// Times are RFC 3339 UTC, sizes bytes, durations seconds; in JSON the keys are the `CodingKeys` in snake_case.
/// ``AdminJSON`` converts them, so a key that is written in snake_case here would not be found when decoding.
package struct ServerStatus: Codable, Sendable, Equatable {
    package enum Role: String, Codable, Sendable {
        case leader, follower, candidate, learner
        /// A server without `server.cluster`.
        case single
    }

    /// Always `server`; tells the status of a server from that of a client.
    package var kind = "server"
    package var name: String
    package var version: String
    package var role: Role
    /// The leader's term; 0 on a single server.
    package var term: UInt64
    /// Name of the leader; `null` while there is none, and on a single server.
    @OrNull package var leader: String?
    /// The cluster id in hex; `null` before bootstrap, and on a single server.
    @OrNull package var cluster: String?
    /// Names of the voters, sorted; empty on a single server, and with etcd.
    package var voters: [String]
    /// With etcd, the servers that the leader waits for before it reassigns a port, sorted.
    package var servers: [String]?
    /// The engine that runs, `embedded` or `etcd`; absent on a single server.
    package var engine: String?
    /// Present if the configuration names the other engine.
    package var engineWarning: String?
    /// The endpoint of etcd that is in use.
    package var etcdEndpoint: String?
    /// What the cluster cannot do at the moment, and why.
    package var waiting: String?
    package var ready: Bool
    /// Why `ready` is false.
    package var reason: String?
    package var draining: Bool
    package var peers: [PeerStatus]
    /// How many clients have a session here.
    package var clients: Int
    /// How many client names have a session on any server.
    package var clusterClients: Int
    /// How many streams are open here.
    package var streams: Int
    package var services: [ServiceStatus]
    package var process: ProcessStatus
    package var sessions: SessionTotals
    /// Of the cluster settings; absent if there are none.
    package var settingsRevision: UInt64?
    /// Why the cluster settings of that revision are not in effect here.
    package var settingsProblem: String?
    /// Absent if the files of all linked servers agree.
    package var policyDifferences: [PolicyDifference]?
    package var workers = WorkerTotals(online: 0, offline: 0, offlineNames: [])
    /// The ten most frequent.
    package var workerVersions: [VersionCount] = []
    /// The voters that have come back with another state directory, and so cannot vote; absent if there are none.
    package var lostVotes: [String]?
    /// The era, term and sequence number of the latest change that this server knows to be committed.
    package var committed: [UInt64] = []
    /// The elections that this process has seen in the last 30 minutes; absent if there were none.
    package var recentElections: Int?
    /// Present while controllers of this cluster run apart from this one after a restore.
    package var split: SplitStatus?
    /// True if this server was removed from its cluster; absent otherwise.
    package var removed: Bool?
    /// True while it is a voter whose key the cluster has not stored; absent otherwise.
    package var keyPending: Bool?
    /// What is wrong on this machine and has no key of its own; absent if there is nothing.
    package var findings: [ReportedFinding]?
    /// True if the cluster settings say `redundancy: {quorum: false}`; absent otherwise.
    package var acceptsTwoVoters: Bool?
    /// The absolute path of its configuration file.
    package var config: String = ""
    /// Nil only from a daemon of 0.8.0; read it with ``DaemonStatus/nodeNetwork()``.
    package var nodeNetwork: NodeNetworkStatus?

    private enum CodingKeys: String, CodingKey {
        case kind, name, version, role, term, leader, cluster, voters, ready, reason, draining, peers, clients, streams
        case services, process, sessions, servers, engine, engineWarning, etcdEndpoint, waiting, clusterClients
        case settingsRevision, settingsProblem, policyDifferences, workers, lostVotes, committed
        case workerVersions, recentElections, findings, split, removed, keyPending, acceptsTwoVoters, config, nodeNetwork
    }

    package init(
        name: String, version: String = Version.current, role: Role = .single, term: UInt64 = 0, leader: String? = nil,
        cluster: String? = nil, voters: [String] = [], servers: [String]? = nil, engine: String? = nil,
        engineWarning: String? = nil,
        etcdEndpoint: String? = nil, waiting: String? = nil, ready: Bool, reason: String? = nil, draining: Bool,
        peers: [PeerStatus] = [], clients: Int, clusterClients: Int = 0, streams: Int,
        services: [ServiceStatus], process: ProcessStatus, sessions: SessionTotals = SessionTotals()
    ) {
        self.name = name
        self.version = version
        self.role = role
        self.term = term
        self._leader = OrNull(wrappedValue: leader)
        self._cluster = OrNull(wrappedValue: cluster)
        self.voters = voters
        self.servers = servers
        self.engine = engine
        self.engineWarning = engineWarning
        self.etcdEndpoint = etcdEndpoint
        self.waiting = waiting
        self.ready = ready
        self.reason = reason
        self.draining = draining
        self.peers = peers
        self.clients = clients
        self.clusterClients = clusterClients
        self.streams = streams
        self.services = services
        self.process = process
        self.sessions = sessions
    }
}

extension ServerStatus {
    package static let remedyForLostState: String =
        "start the other controllers; if there are none, run gotunnelctl restore FILE. Without a backup, run gotunnelctl cluster init, "
        + "which loses the cluster settings and every worker: each must join again"

    /// Nil for a number that maintenance explains: a rolling restart of five servers causes up to five.
    package static func warning(aboutElections count: Int) -> String? {
        guard count >= 10 else { return nil }
        return "\(count) elections in the last 30 minutes; look for loss or delay between the controllers, a slow disk, "
            + "or a lack of CPU, and raise server.cluster.election_timeout if the cause stays"
    }

    /// Whether the server has neither cluster state nor a peer from which to get it.
    package var lacksState: Bool { role != .single && cluster == nil && servers == nil && voters.isEmpty && peers.isEmpty }

    /// The voters, or with etcd the servers that the cluster lists.
    package var members: [String] { servers ?? voters }

    /// The peers that may be running, and have workers, although this server does not hear them.
    package var unreachedPeers: [String] { expectedPeers.filter { $0.state == .dead || $0.state == .unlinked }.map(\.name) }

    /// The peers that the cluster counts on: its members, and any other that is there. One that was removed is not among them.
    package var expectedPeers: [PeerStatus] {
        guard !members.isEmpty else { return peers.filter { $0.state != .left } }
        let known = peers.filter { members.contains($0.name) || ![.dead, .left, .unlinked].contains($0.state) }
        let unseen = members.filter { member in member != name && !known.contains { $0.name == member } }
        return known + unseen.map { PeerStatus(name: $0, addr: "", state: .unlinked) }
    }
}

/// One peer as this server sees it; a row of `/v1/peers`.
package struct PeerStatus: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable, CaseIterable {
        case alive, suspect, dead, left, restarting
        /// Configured, but no peer has answered at that address yet.
        case unlinked
    }

    /// The address, while the peer is unlinked.
    package var name: String
    /// `host:port` that peers dial.
    package var addr: String
    package var state: State
    /// Smoothed round-trip time in seconds; `null` until measured.
    @OrNull package var rttSeconds: Double?
    /// The peer's program version; `null` until known.
    @OrNull package var version: String?
    /// Why it is not linked yet; `null` otherwise.
    @OrNull package var reason: String?
    /// The version of its package; left out if that says no more than `version`.
    package var build: String?
    /// What it reports of itself while it answers; left out if there is nothing.
    package var findings: [ReportedFinding]?
    /// Whether it has dialled a link to this server. Only `/v1/peers` has it.
    package var dialsIn: Bool?

    private enum CodingKeys: String, CodingKey {
        case name, addr, state, rttSeconds, version, reason, build, findings, dialsIn
    }

    package init(
        name: String, addr: String, state: State, rttSeconds: Double? = nil, version: String? = nil, reason: String? = nil
    ) {
        self.name = name
        self.addr = addr
        self.state = state
        self._rttSeconds = OrNull(wrappedValue: rttSeconds)
        self._version = OrNull(wrappedValue: version)
        self._reason = OrNull(wrappedValue: reason)
    }
}

/// A service that a server offers.
package struct ServiceStatus: Codable, Sendable, Equatable {
    package var name: String
    /// At least one target is healthy.
    package var healthy: Bool
    package var targets: [Target]
    /// `udp`; left out for TCP.
    package var `protocol`: String?

    private enum CodingKeys: String, CodingKey {
        case name, healthy, targets, `protocol`
    }

    /// One address behind a service.
    package struct Target: Codable, Sendable, Equatable {
        /// `host:port`.
        package var addr: String
        package var healthy: Bool
        /// The error of the last failed check; `null` while healthy.
        @OrNull package var reason: String?

        private enum CodingKeys: String, CodingKey {
            case addr, healthy, reason
        }

        package init(addr: String, healthy: Bool, reason: String? = nil) {
            self.addr = addr
            self.healthy = healthy
            self._reason = OrNull(wrappedValue: reason)
        }
    }

    package init(name: String, healthy: Bool, targets: [Target], isUDP: Bool = false) {
        self.name = name
        self.healthy = healthy
        self.targets = targets
        self.protocol = isUDP ? "udp" : nil
    }
}

/// The process behind a status: age and memory.
package struct ProcessStatus: Codable, Sendable, Equatable {
    package var pid: Int32
    package var startedAt: Timestamp
    package var uptimeSeconds: Double
    /// Bytes charged to the memory budget (replay and stream buffers).
    package var memoryBytes: Int
    /// `limits.memory_budget`.
    package var memoryBudgetBytes: Int
    /// Resident set of the whole process.
    package var residentBytes: Int
    package var openFds: Int
    /// The handoff from the previous process; nil after a cold start.
    package var handoff: HandoffStatus?
    /// The TCP congestion control with which the newest link began, or `cubic` while a link has changed to that.
    package var congestionControl: String?
    /// How many links have changed from BBR to CUBIC for now; left out if none has.
    package var linksOnCubic: Int?
    /// The sysctls for TCP buffers that have held a link back in the last hour; left out if none has.
    package var limitingSysctls: [String]?
    /// How the kernel takes an overlay's packets from the node network's device; left out without one.
    package var offload: String?
    /// The roles that the node network gives the machine's interfaces; left out without it.
    package var interfaces: [InterfaceStatus]?
    package var tls: TLSStatus
    /// The version of the package from which it was started; left out if it is not installed.
    package var build: String?

    private enum CodingKeys: String, CodingKey {
        case pid, startedAt, uptimeSeconds, memoryBytes, memoryBudgetBytes, residentBytes, openFds, handoff, congestionControl,
            linksOnCubic, limitingSysctls, offload, interfaces, tls, build
    }

    package init(
        pid: Int32, startedAt: Timestamp, uptimeSeconds: Double, memoryBytes: Int, memoryBudgetBytes: Int, residentBytes: Int,
        openFds: Int, handoff: HandoffStatus? = nil, congestionControl: String? = nil,
        tls: TLSStatus = TLSStatus(provider: "", version: "")
    ) {
        self.tls = tls
        self.congestionControl = congestionControl
        self.handoff = handoff
        self.pid = pid
        self.startedAt = startedAt
        self.uptimeSeconds = uptimeSeconds
        self.memoryBytes = memoryBytes
        self.memoryBudgetBytes = memoryBudgetBytes
        self.residentBytes = residentBytes
        self.openFds = openFds
    }
}

/// The TLS library in use.
package struct TLSStatus: Codable, Sendable, Equatable {
    /// `tls.provider`.
    package var provider: String
    /// The name and version of the library that the process has loaded.
    package var version: String

    private enum CodingKeys: String, CodingKey {
        case provider, version
    }

    package init(provider: String, version: String) {
        self.provider = provider
        self.version = version
    }
}

/// The result of a handoff.
package struct HandoffStatus: Codable, Sendable, Equatable {
    /// `exec` or `store`.
    package var carrier: String
    /// Streams and pending connections that were handed over.
    package var carried: Int
    package var lost: Int
    /// The time from freeze to thaw.
    package var pauseSeconds: Double
    package var at: Timestamp

    private enum CodingKeys: String, CodingKey {
        case carrier, carried, lost, pauseSeconds, at
    }

    package init(carrier: String, carried: Int, lost: Int, pauseSeconds: Double, at: Timestamp) {
        self.carrier = carrier
        self.carried = carried
        self.lost = lost
        self.pauseSeconds = pauseSeconds
        self.at = at
    }
}

/// Session counters since the process started.
package struct SessionTotals: Codable, Sendable, Equatable {
    /// Sessions whose link is up.
    package var linked: Int
    /// Sessions without a link that wait for their resumption.
    package var waiting: Int
    /// Resumptions since the start.
    package var resumes: Int
    /// Bytes sent again by resumptions since the start.
    package var resumedBytes: Int
    /// Bytes kept for replay now.
    package var replayBytes: Int
    /// Bytes received and sent on the current sessions.
    package var bytesIn: Int
    package var bytesOut: Int

    private enum CodingKeys: String, CodingKey {
        case linked, waiting, resumes, resumedBytes, replayBytes, bytesIn, bytesOut
    }

    package init(
        linked: Int = 0, waiting: Int = 0, resumes: Int = 0, resumedBytes: Int = 0, replayBytes: Int = 0, bytesIn: Int = 0,
        bytesOut: Int = 0
    ) {
        self.linked = linked
        self.waiting = waiting
        self.resumes = resumes
        self.resumedBytes = resumedBytes
        self.replayBytes = replayBytes
        self.bytesIn = bytesIn
        self.bytesOut = bytesOut
    }
}
