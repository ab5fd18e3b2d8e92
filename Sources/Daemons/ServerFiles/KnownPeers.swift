import Addresses
import ClusterAPI
import Daemon
import FoundationEssentials
import Settings
import StateFiles
import TunnelWire

/// The last known addresses of the other servers. Gossip forgets a server that has stopped, and begins empty after a restart;
/// this keeps a voter until it is removed from the cluster. Stored as `peers.json` in the state directory.
package struct KnownPeers: Equatable, Sendable {
    package struct Addresses: Equatable, Sendable {
        /// Where servers dial it.
        package var peer: [PeerAddress]
        /// Where clients dial it; empty if that is the same.
        package var client: [PeerAddress]
        /// Where servers dialled it before it moved, the latest last. `cluster.peers` may still list these.
        package var former: [PeerAddress] = []
    }

    private struct Document: VersionedDocument {
        struct Server: Codable {
            var peer: [String]
            var client: [String]
            var former: [String]
        }

        var version: Int
        var servers: [String: Server]
    }

    package private(set) var servers: [ServerName: Addresses] = [:]

    package init() {}

    private init(servers: [ServerName: Addresses]) { self.servers = servers }

    /// - Parameters:
    ///   - members: the other servers that gossip knows and that have not left.
    ///   - voters: nil while this server knows no cluster, and so cannot tell who is gone.
    package mutating func update(members: [MemberView], advertised: [ServerName: [PeerAddress]], voters: [ServerName]?) {
        for member in members {
            let client = advertised[member.name] ?? self.servers[member.name]?.client ?? []
            let earlier = self.servers[member.name].map { $0.former + $0.peer } ?? []
            let former = earlier.filter { !member.addresses.contains($0) }.suffix(Limits.peerAddresses)
            self.servers[member.name] = Addresses(peer: member.addresses, client: client, former: Array(former))
        }
        guard let voters else { return }
        let kept = Set(voters + members.map(\.name))
        self.servers = self.servers.filter { kept.contains($0.key) }
    }

    package var peerAddresses: [PeerAddress] { self.servers.sorted { $0.key < $1.key }.flatMap(\.value.peer) }

    /// The addresses to dial: the known ones, those of a restore's survivors, and the configured ones that no server has left.
    package func dialled(configured: [PeerAddress], without former: [FormerController] = []) -> [PeerAddress] {
        let left: Set<PeerAddress> = Set(self.servers.values.flatMap(\.former) + former.flatMap(\.addresses))
        let survivors: [PeerAddress] = former.filter { $0.survivor != nil }.flatMap(\.addresses)
        return configured.filter { !left.contains($0) } + self.peerAddresses + survivors
    }

    package func clientAddresses(of name: ServerName) -> [PeerAddress] {
        self.servers[name].map { $0.client.isEmpty ? $0.peer : $0.client } ?? []
    }

    package static func path(in directory: String) -> String { Self.file(in: directory).path }

    private static func file(in directory: String) -> VersionedFile<Document> { .init("peers.json", in: directory) }

    /// Empty if the file is missing or unusable: it is rebuilt as the servers link.
    package static func load(directory: String) -> KnownPeers {
        guard let document = try? Self.file(in: directory).load() else { return KnownPeers() }
        return Self.peers(in: document)
    }

    /// Like `load`, for the file's copy in a backup.
    package static func decode(_ contents: Data) -> KnownPeers {
        (try? JSONDecoder().decode(Document.self, from: contents)).map(Self.peers) ?? KnownPeers()
    }

    private static func peers(in document: Document) -> KnownPeers {
        let parse = { (texts: [String]) in texts.prefix(Limits.peerAddresses).compactMap { HostPort.server($0)?.peerAddress } }
        let servers = document.servers.filter { WireName.isValid($0.key) }
        return KnownPeers(
            servers: servers.mapValues { Addresses(peer: parse($0.peer), client: parse($0.client), former: parse($0.former)) })
    }

    package func save(directory: String) throws {
        let servers = self.servers.mapValues {
            Document.Server(peer: $0.peer.map(\.text), client: $0.client.map(\.text), former: $0.former.map(\.text))
        }
        try Self.file(in: directory).save(Document(version: 1, servers: servers))
    }
}
