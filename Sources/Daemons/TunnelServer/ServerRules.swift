import Addresses
import Daemon
import Identity
import Settings
import TunnelSession

/// The settings that govern clients and their streams. A reload or new cluster settings replace them as a whole.
struct ServerRules: Sendable {
    var policy: AccessPolicy
    var claims: ClaimPolicy
    /// The hand-written tokens.
    var tokens: TokenRing?
    /// What the egress listener dials itself.
    var direct: [CIDR]
    /// Nil if the cluster settings do not say.
    var directLinks: Bool?
    var networks: NetworkPreferences
    var maximumClients: Int
    var streamsPerTarget: Int
    /// Where mapped ports listen.
    var bind: BindPolicy
    var portShares: [PortShare]
    /// The longest a dial to a target may take.
    var dialTimeout: Duration
    /// New client sessions get this configuration.
    var session: SessionConfiguration
    /// Sessions between servers carry the streams of all clients, so the limits per client do not apply.
    var peerSession: SessionConfiguration {
        var session = self.session
        session.streams = 1_000_000
        session.flows = SessionConfiguration().flows
        // A RESET for each of them.
        session.controlBytes = 16 << 20
        session.bandwidth = 0
        return session
    }

    init(_ settings: ServerSettings, cluster: SharedSettings = SharedSettings(), tokens: TokenRing? = nil) {
        self.policy = AccessPolicy(settings, cluster: cluster)
        self.claims = ClaimPolicy(settings.clients, cluster: cluster.clients)
        self.tokens = tokens
        self.direct = settings.egress?.direct ?? []
        self.directLinks = cluster.directLinks
        self.networks = cluster.networks ?? NetworkPreferences()
        self.maximumClients = settings.limits.clients
        self.streamsPerTarget = settings.limits.streamsPerTarget ?? TargetConnections.defaultLimit
        self.bind = BindPolicy(settings.exposures, cluster: cluster.allowBind)
        self.portShares = cluster.portShares ?? []
        self.dialTimeout = settings.dialTimeout
        self.session = SessionConfiguration()
        self.session.setReplayBuffer(settings.replayBuffer)
        self.session.isLowLatency = settings.isLowLatency
        self.session.streams = settings.limits.streamsPerClient
        self.session.flows = settings.limits.flowsPerClient
        self.session.bandwidth = settings.limits.bandwidthPerClient
        self.session.resumeWindow = settings.resumeWindow.alone
        Faults.apply(to: &self.session)
    }

    /// The ports that this server assigns as the leader.
    var dynamicPorts: [ClosedRange<UInt16>] { self.portShares.unshared(self.policy.dynamicPorts) }

    /// Whether a client may have this exposure, on whichever server it has registered it.
    /// - Parameter address: where its port listens; nil for the default.
    func access(to exposure: String, port: RequestedPort, bind address: String?, of client: String) -> AccessDecision {
        let access = self.policy.mayExpose(name: exposure, port: port, client: client)
        guard access.isAllowed else { return access }
        if case .fixed(let number) = port, self.portShares.exclude(client, from: number) {
            let remedy: String = "choose another, or add this client to exposures.shared in the cluster settings"
            return .refused("mapped port \(number) is for the clients that share it: \(remedy)")
        }
        return self.bind.access(to: address)
    }
}
