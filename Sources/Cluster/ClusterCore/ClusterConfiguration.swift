import ClusterAPI
import TunnelWire

/// A server's cluster settings. All but `peers` and `engine` are fixed for the lifetime of the process.
package struct ClusterConfiguration: Sendable {
    package var name: ServerName
    /// The voter id, which is tied to the state directory.
    package var id: WireID
    /// The id of this process.
    package var instance: WireID
    /// Where peers dial this server.
    package var addresses: [PeerAddress]
    /// The servers that bootstrap the cluster, including this one; empty for a cluster of one.
    package var peers: [PeerAddress]
    /// The server has no way to authenticate a peer, so it remains a cluster of one.
    package var isAlone: Bool
    /// False if a server that is its own only peer must wait for its former cluster, or for an operator's bootstrap.
    package var mayBootstrapAlone: Bool = true
    package var electionTimeout: Duration
    /// The range of dynamic ports at the start.
    package var ports: [ClosedRange<UInt16>]
    /// How long a dynamic port outlives its registration.
    package var portRetention: Duration
    /// Program and version, for display.
    package var software: String
    package var registry: RegistryConfiguration
    package var membership: MembershipConfiguration
    package var mutation: Mutation
    /// The engine of a new cluster. An existing one keeps its own until it is migrated.
    package var engine: EngineKind

    package init(
        name: ServerName, id: WireID, instance: WireID, addresses: [PeerAddress], peers: [PeerAddress], isAlone: Bool = false,
        electionTimeout: Duration = .seconds(1), ports: [ClosedRange<UInt16>], portRetention: Duration = .seconds(24 * 3_600),
        software: String = "", engine: EngineKind = .embedded, registry: RegistryConfiguration = RegistryConfiguration(),
        membership: MembershipConfiguration = MembershipConfiguration(), mutation: Mutation = Mutation(nil)
    ) {
        self.name = name
        self.id = id
        self.instance = instance
        self.addresses = addresses
        self.peers = peers
        self.isAlone = isAlone
        self.electionTimeout = electionTimeout
        self.ports = ports
        self.portRetention = portRetention
        self.software = software
        self.engine = engine
        self.registry = registry
        self.membership = membership
        self.mutation = mutation
    }

    package var voter: Voter { Voter(name: self.name, id: self.id) }

    /// The configured peers, all of which must agree to the bootstrap. A server that is not among them never bootstraps a cluster
    /// by itself.
    var bootstrapPeers: Electorate.BootstrapPeers {
        guard self.mayBootstrapAlone || !self.peers.allSatisfy(self.addresses.contains) else {
            return Electorate.BootstrapPeers(count: .max, digest: 2)
        }
        guard !self.peers.isEmpty else { return Electorate.BootstrapPeers(count: 1, digest: 1) }
        guard self.peers.contains(where: self.addresses.contains) else {
            return Electorate.BootstrapPeers(count: .max, digest: 2)
        }
        let sorted = Set(self.peers.map { "\($0.host):\($0.port)" }).sorted()
        return Electorate.BootstrapPeers(count: sorted.count, digest: Self.digest(sorted))
    }

    /// FNV-1a over the texts, with the top bit set to keep clear of the reserved small values.
    private static func digest(_ texts: [String]) -> UInt64 {
        FNV1a.hash(texts.joined(separator: "\n").utf8) | 1 << 63
    }
}
