import Addresses
import Settings

/// What a server announces of itself and its peers (PEERS on the wire).
struct ServerAnnouncement: Sendable, Equatable {
    /// A server and where clients reach it.
    struct Server: Sendable, Equatable {
        /// Lower-cased; empty while the announcer does not know it.
        var name: String
        /// In order of preference. Of the announcer itself, none means "where you dialled".
        var addresses: [HostPort]
    }

    /// Increases with every change within one incarnation of the announcer.
    var version: UInt64
    /// The announcer itself first.
    var servers: [Server]

    /// All of them, in the announced order.
    var addresses: [HostPort] { self.servers.flatMap(\.addresses) }

    /// Adds the address at which the announcer has just answered, unless it is listed. The announced ones may be mistyped, or
    /// blocked in this client's network, so the one that works stays known until a link is made at another.
    mutating func keep(_ address: HostPort) {
        guard let own = self.servers.first, !self.addresses.contains(address) else { return }
        self.servers[0].addresses = own.addresses.prefix(ServerDirectory.maximumAddressesPerServer - 1) + [address]
    }
}

/// One server's latest announcement and when it was last heard. Stored on disk.
struct LearnedServers: Sendable, Equatable {
    /// The name that the announcer authenticated with, lower-cased.
    var announcer: String
    /// The announcer's incarnation, as 32 hex digits. Versions of different incarnations are not comparable.
    var instance: String
    var announcement: ServerAnnouncement
    /// Unix time. It only decides what is evicted at the limits: a machine that was off for long, or whose clock is wrong, needs
    /// these addresses most.
    var heard: Int64
}

/// The server addresses that a client knows: configured and announced ones. An announcement is kept until its server replaces
/// it, or a complete list shows that its servers are gone. Times are Unix time.
struct ServerDirectory: Sendable {
    /// At the limit, the least recently heard announcer is evicted.
    static let maximumAnnouncers = 64
    /// Per announcement.
    static let maximumServers = 64
    static let maximumAddressesPerServer = 8
    /// Distinct learned addresses, over all announcers.
    static let maximumAddresses = 256

    /// The addresses of the configuration, in its order, each once.
    private(set) var configured: [HostPort]
    private var learnedByAnnouncer: [String: LearnedServers] = [:]

    init(configured: [HostPort]) { self.configured = configured.withoutDuplicates() }

    /// Every known address, each once: the configured ones first, then the learned by their announcer's name.
    var addresses: [HostPort] {
        (self.configured + self.learned.flatMap(\.announcement.addresses)).withoutDuplicates()
    }

    /// What was learned, by the announcer's name.
    var learned: [LearnedServers] { self.learnedByAnnouncer.values.sorted { $0.announcer < $1.announcer } }

    /// The names of the announced servers, sorted.
    var serverNames: [String] {
        let names = self.learned.flatMap(\.announcement.servers).map(\.name).filter { !$0.isEmpty }
        return names.withoutDuplicates().prefix(Self.maximumServers).sorted()
    }

    /// The addresses that one announcement lists for more than one server.
    var sharedAddresses: Set<HostPort> {
        Set(self.learned.flatMap { Dictionary(grouping: $0.announcement.addresses) { $0 }.filter { $0.value.count > 1 }.keys })
    }

    /// A server's addresses, those from its own announcement first; empty if it is unknown.
    func addresses(ofServer name: String) -> [HostPort] {
        let name = name.lowercased()
        let own = self.learnedByAnnouncer[name].map { [$0] } ?? []
        let others = self.learned.filter { $0.announcer != name }
        return (own + others)
            .flatMap(\.announcement.servers)
            .filter { $0.name == name }
            .flatMap(\.addresses)
            .withoutDuplicates()
    }

    /// Whether the address is announced, and only for servers that are linked. Its failure then costs nothing.
    func isRedundant(_ address: HostPort, linked: [String]) -> Bool {
        let servers = self.learnedByAnnouncer.values.flatMap(\.announcement.servers).filter { $0.addresses.contains(address) }
        return !servers.isEmpty && servers.allSatisfy { linked.contains($0.name) }
    }

    /// Restores the entries of an earlier run.
    mutating func restore(_ learned: [LearnedServers]) {
        // Oldest first, so that the most recent entries survive eviction.
        for entry in learned.sorted(by: { ($0.heard, $0.announcer) < ($1.heard, $1.announcer) }) {
            self.learn(entry.announcement, from: entry.announcer, instance: entry.instance, at: entry.heard)
        }
    }

    /// Records an announcement, unless the same incarnation has sent a newer one.
    /// - Parameters:
    ///   - announcer: the name that it authenticated with.
    ///   - instance: its incarnation, as 32 hex digits.
    /// - Returns: whether the known addresses or their names changed.
    @discardableResult
    mutating func learn(_ announcement: ServerAnnouncement, from announcer: String, instance: String, at now: Int64) -> Bool {
        let announcer = announcer.lowercased()
        let known = self.learnedByAnnouncer[announcer]
        if let known, known.instance == instance, known.announcement.version >= announcement.version {
            self.heard(from: announcer, at: now)
            return false
        }
        self.learnedByAnnouncer[announcer] = nil
        self.makeRoom(for: announcement)
        let bounded = self.bounded(announcement)
        self.learnedByAnnouncer[announcer] = LearnedServers(
            announcer: announcer, instance: instance, announcement: bounded, heard: now)
        return bounded.servers != known?.announcement.servers
    }

    /// Renews the announcement of a connected server.
    mutating func heard(from announcer: String, at now: Int64) {
        self.learnedByAnnouncer[announcer.lowercased()]?.heard = now
    }

    /// Forgets the servers that the latest announcement of `announcer`, which lists its whole cluster, does not name.
    /// - Parameter linked: the servers with a link. Their announcements are current, and may be of another cluster.
    /// - Returns: whether anything was forgotten.
    mutating func forgetServers(unknownTo announcer: String, linked: Set<String>) -> Bool {
        guard let complete = self.learnedByAnnouncer[announcer.lowercased()] else { return false }
        let before = self.learnedByAnnouncer
        let servers = complete.announcement.servers
        let members = Set(servers.map(\.name))
        let located = Set(servers.filter { !$0.addresses.isEmpty }.map(\.name))
        for (name, var entry) in before where name != complete.announcer && !linked.contains(name) {
            let isMember = members.contains(name)
            // Of a former member's word, only what the complete list has no address for is still of use.
            entry.announcement.servers.removeAll { !members.contains($0.name) || (!isMember && located.contains($0.name)) }
            self.learnedByAnnouncer[name] = entry.announcement.servers.isEmpty ? nil : entry
        }
        return self.learnedByAnnouncer != before
    }

    /// Applies a reload.
    mutating func replaceConfigured(_ addresses: [HostPort]) { self.configured = addresses.withoutDuplicates() }

    /// Evicts the least recently heard announcers, so that old announcements never keep a new one out.
    private mutating func makeRoom(for announcement: ServerAnnouncement) {
        for oldest in self.learned.sorted(by: { ($0.heard, $0.announcer) < ($1.heard, $1.announcer) }) {
            let addresses = Set(self.learnedByAnnouncer.values.flatMap(\.announcement.addresses) + announcement.addresses)
            guard self.learnedByAnnouncer.count >= Self.maximumAnnouncers || addresses.count > Self.maximumAddresses else {
                return
            }
            self.learnedByAnnouncer[oldest.announcer] = nil
        }
    }

    /// Truncates an announcement to the limits.
    private func bounded(_ announcement: ServerAnnouncement) -> ServerAnnouncement {
        var kept = Set(self.learnedByAnnouncer.values.flatMap(\.announcement.addresses))
        let servers = announcement.servers.prefix(Self.maximumServers).map { server in
            var addresses: [HostPort] = []
            for address in server.addresses.withoutDuplicates().prefix(Self.maximumAddressesPerServer) {
                guard kept.contains(address) || kept.count < Self.maximumAddresses else { continue }
                kept.insert(address)
                addresses.append(address)
            }
            return ServerAnnouncement.Server(name: server.name.lowercased(), addresses: addresses)
        }
        return ServerAnnouncement(version: announcement.version, servers: servers)
    }
}
