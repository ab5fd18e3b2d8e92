import ClusterAPI
import Daemon
import Kubernetes
import Settings
import Support
import Synchronization
import TunnelWire

/// What every client with the routing capability is told when it changes.
struct ClusterInfo: Sendable {
    var dead: DeadServers
    /// Nil while unknown, which must not make a node drop its interception rules.
    var apiserver: [PeerAddress]?
}

/// What clients are told about the servers. Shared by all event loops.
final class ServerList: Sendable {
    private let announced: Mutex<Peers>
    private let directory: ClusterDirectory
    private let watcher: KubernetesWatcher?

    init(_ servers: [PeerServer], directory: ClusterDirectory, watcher: KubernetesWatcher?) {
        // Clients ignore a lower version from the same instance, and an upgrade keeps the instance.
        self.announced = Mutex(Peers(version: UInt64(clamping: BootTime.nanoseconds / 1_000_000), servers: servers))
        self.directory = directory
        self.watcher = watcher
    }

    /// This server first.
    var peers: Peers { self.announced.withLock { $0 } }

    /// Returns whether the list has changed.
    func replace(with servers: [PeerServer]) -> Bool {
        self.announced.withLock { announced in
            guard announced.servers != servers else { return false }
            announced = Peers(version: announced.version + 1, servers: servers)
            return true
        }
    }

    var clusterInfo: ClusterInfo {
        let apiserver = self.watcher.flatMap { watcher in
            let hosts = self.peers.servers.flatMap(\.addresses).compactMap { Host($0.host) }
            return watcher.withView { $0.isSynced ? $0.apiserverAddresses(publicHosts: hosts) : nil }
        }
        return ClusterInfo(dead: DeadServers(self.directory.deadServers), apiserver: apiserver?.map(\.peerAddress))
    }
}

extension ServerSettings {
    /// The server list for clients: this server with its advertised addresses (none means the address that the client dialled);
    /// the other members, live ones first, with their advertised or else their cluster addresses; then the configured peers
    /// that have not answered yet.
    func announcedServers(_ others: [MemberView], advertised: [ServerName: [PeerAddress]] = [:]) -> [PeerServer] {
        let own = PeerServer(name: self.name, addresses: self.advertise.map(\.peerAddress))
        let living = others.filter { $0.state != .dead } + others.filter { $0.state == .dead }
        let members = living.map { member in
            let advertised = advertised[member.name] ?? []
            return PeerServer(name: member.name, addresses: advertised.isEmpty ? member.addresses : advertised)
        }
        let known = Set(others.flatMap(\.addresses)).union(self.advertise.map(\.peerAddress))
        let unanswered = self.otherPeers.filter { !known.contains($0) }
        return [own] + members + unanswered.map { PeerServer(name: "", addresses: [$0]) }
    }

    /// This server's entry in the registry.
    func record(isDraining: Bool) -> ServerRecord {
        ServerRecord(
            clientAddresses: self.advertise.map(\.peerAddress), isDraining: isDraining, software: "gotunnel/\(Version.current)")
    }
}
