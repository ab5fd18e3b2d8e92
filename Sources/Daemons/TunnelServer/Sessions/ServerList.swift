import Addresses
import ClusterAPI
import Daemon
import Kubernetes
import NIOCore
import ServerFiles
import Settings
import Support
import Synchronization
import TunnelWire

/// What every client with the routing capability is told when it changes.
struct ClusterInfo: Sendable, Equatable {
    var dead: DeadServers
    /// Nil while unknown, which must not make a node drop its interception rules.
    var apiserver: [PeerAddress]?
    var distribution: Distribution?
    /// See `NodeInfo.pinned`.
    var pinned: [PeerAddress] = []
    var endpoints: [PeerAddress] = []
}

/// What clients are told about the servers. Shared by all event loops.
final class ServerList: Sendable {
    /// With each server's address at its Node's InternalIP.
    private let announced: Mutex<(peers: Peers, onLAN: [ServerName: PeerAddress])>
    /// The port at which this server listens after `gotunnelctl readdress`.
    private let nextPort = Mutex<UInt16?>(nil)
    /// The last that was handed out, and whether some client may have been told another.
    private let latestInfo = Mutex<(info: ClusterInfo?, hasChanged: Bool)>((nil, false))
    /// See `VirtualApiservers`.
    let virtualApiservers = Live<[HostPort]>([])
    private let directory: ClusterDirectory
    private let watcher: KubernetesWatcher?
    private let clusterSettings: Live<AppliedSettings>

    init(
        _ servers: [PeerServer], directory: ClusterDirectory, watcher: KubernetesWatcher?, clusterSettings: Live<AppliedSettings>
    ) {
        // Clients ignore a lower version from the same instance, and an upgrade keeps the instance.
        self.announced = Mutex((Peers(version: UInt64(clamping: BootTime.nanoseconds / 1_000_000), servers: servers), [:]))
        self.directory = directory
        self.watcher = watcher
        self.clusterSettings = clusterSettings
    }

    /// This server first.
    var peers: Peers { self.announced.withLock { $0.peers } }

    /// For an ordinary Node. The InternalIPs come first, because a router may not forward the advertised addresses from the inside.
    var peersOnLAN: Peers {
        let (peers, onLAN) = self.announced.withLock { $0 }
        let servers: [PeerServer] = peers.servers.map { server in
            PeerServer(name: server.name, addresses: ([onLAN[server.name]].compactMap(\.self) + server.addresses).distinct)
        }
        return Peers(
            version: peers.version, servers: servers, isComplete: peers.isComplete, waivesRedundancy: peers.waivesRedundancy)
    }

    func announce(nextPort: UInt16) {
        self.nextPort.withLock { $0 = nextPort }
        self.announced.withLock { $0.peers.version += 1 }
    }

    /// A client may dial this machine at an address that is not advertised, as in its LAN or over a VPN. Before the port changes,
    /// such a client is told that address with the new port.
    /// - Parameter ends: of the client's link.
    func addingNextPort(to peers: Peers, over ends: (local: SocketAddress, remote: SocketAddress)?) -> Peers {
        func address(_ end: SocketAddress?) -> IPAddress? { end?.ipAddress.flatMap { IPAddress($0)?.unmapped } }
        guard let port = self.nextPort.withLock({ $0 }), let local = address(ends?.local), let remote = address(ends?.remote),
            let own = peers.servers.first, !own.addresses.isEmpty, Int(port) != ends?.local.port
        else { return peers }
        // Behind a port forward or a front, the client has dialled another address than the link's.
        let isForwarded: Bool = local.isLoopback || (local.isPrivate && !remote.isPrivate)
        let link = PeerAddress(host: "\(local)", port: port)
        guard !isForwarded, !own.addresses.contains(link) else { return peers }
        var extended: Peers = peers
        extended.servers[0] = PeerServer(name: own.name, addresses: own.addresses.prefix(Limits.peerAddresses - 1) + [link])
        return extended
    }

    /// Returns whether the list has changed.
    /// - Parameter onLAN: of the servers that are up. One that is down keeps the address that it had.
    func replace(with servers: [PeerServer], onLAN: [ServerName: PeerAddress] = [:], isComplete: Bool) -> Bool {
        let isWaived: Bool = self.clusterSettings.current.acceptsDependentWorkers
        return self.announced.withLock { announced in
            let next = Peers(
                version: announced.peers.version + 1, servers: servers, isComplete: isComplete, waivesRedundancy: isWaived)
            let onLAN: [ServerName: PeerAddress] = announced.onLAN.merging(onLAN) { $1 }.filter { name, _ in
                servers.contains { $0.name == name }
            }
            guard
                announced.peers.servers != next.servers || announced.peers.isComplete != next.isComplete
                    || announced.peers.waivesRedundancy != isWaived || announced.onLAN != onLAN
            else { return false }
            announced = (next, onLAN)
            return true
        }
    }

    var clusterInfo: ClusterInfo {
        let apiserver: [HostPort]? = self.watcher.flatMap { watcher in
            let hosts = self.peers.servers.flatMap(\.addresses).compactMap { Host($0.host) }
            let known: [HostPort]? = watcher.withView { $0.isSynced ? $0.apiserverAddresses(publicHosts: hosts) : nil }
            return known.map { ($0 + self.virtualApiservers.current).withoutDuplicates() }
        }
        var info = ClusterInfo(dead: DeadServers(self.directory.deadServers), apiserver: apiserver?.map(\.peerAddress))
        info.distribution = self.clusterSettings.current.settings.distribution ?? self.watcher?.withView(\.distribution)
        if let apiserver, let watcher, let distribution = info.distribution, distribution.hasAgentTunnels {
            info.pinned = watcher.withView { $0.ownAddressesOfControllers(among: apiserver) }.map(\.peerAddress)
        }
        let endpoints: [IPAddress] = self.watcher?.withView(\.apiserverEndpoints) ?? []
        let ports: Set<Int> = self.watcher?.withView(\.apiserverPorts) ?? []
        info.endpoints = (apiserver ?? []).filter { $0.address.map(endpoints.contains) ?? false && ports.contains($0.port) }
            .map(\.peerAddress)
        self.latestInfo.withLock { if $0.info != info { $0 = (info, true) } }
        return info
    }

    /// Whether `clusterInfo` has changed since the last call.
    func takeChangeOfClusterInfo() -> Bool {
        _ = self.clusterInfo
        return self.latestInfo.withLock { info in
            defer { info.hasChanged = false }
            return info.hasChanged
        }
    }
}

extension ServerSettings {
    /// The server list for clients: this server with its advertised addresses (none means the address that the client dialled);
    /// the other members, live ones first, with their advertised or else their cluster addresses; the voters that gossip does
    /// not know; and while any is unaccounted for, the configured peers that have not answered yet.
    func announcedServers(
        _ others: [MemberView], advertised: [ServerName: [PeerAddress]] = [:], voters: [ServerName] = [],
        known: KnownPeers = KnownPeers()
    ) -> [PeerServer] {
        let own = PeerServer(name: self.name, addresses: self.advertise.map(\.peerAddress))
        // Gossip remembers a dead server for a while after it was removed.
        let dead = others.filter { $0.state == .dead && (voters.isEmpty || voters.contains($0.name)) }
        let living = others.filter { $0.state != .dead } + dead
        let members = living.map { member in
            // After a live upgrade, a member is known before its record is. Its peer address may be private.
            let advertised: [PeerAddress] = advertised[member.name] ?? known.servers[member.name]?.client ?? []
            return PeerServer(name: member.name, addresses: advertised.isEmpty ? member.addresses : advertised)
        }
        let absent = Set(voters).subtracting(others.map(\.name) + [self.name]).sorted()
            .map { PeerServer(name: $0, addresses: known.clientAddresses(of: $0)) }
        // `cluster.peers` may list servers that are long gone, but it is all that is known of a voter that was never seen.
        guard voters.isEmpty || absent.contains(where: \.addresses.isEmpty) else {
            return [own] + members + absent
        }
        let named = Set(others.flatMap(\.addresses) + known.peerAddresses + self.advertise.map(\.peerAddress))
        let unanswered = self.otherPeers.filter { !named.contains($0) }.map { PeerServer(name: "", addresses: [$0]) }
        return [own] + members + absent + unanswered
    }

    /// Where the servers listen at their Nodes' InternalIPs. Another server's port is known only if its peers dial it there.
    func addressesOnLAN(own: NodeAddress?, others: [(member: MemberView, record: ServerRecord?)]) -> [ServerName: PeerAddress] {
        func address(_ host: NodeAddress?, among known: [PeerAddress]) -> PeerAddress? {
            guard let host, host != 0, case let text = "\(host)" else { return nil }
            return known.first { $0.host == text } ?? PeerAddress(host: text, port: UInt16(self.address.port))
        }
        var addresses: [ServerName: PeerAddress] = [:]
        addresses[self.name] = address(own, among: [])
        for (member, record) in others { addresses[member.name] = address(record?.internalIP, among: member.addresses) }
        return addresses
    }

    /// This server's entry in the registry.
    func record(isDraining: Bool) -> ServerRecord {
        ServerRecord(
            clientAddresses: self.advertise.map(\.peerAddress), isDraining: isDraining, software: Version.software)
    }
}
