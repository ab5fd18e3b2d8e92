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
}

/// One server's latest announcement and when it was last heard. Stored on disk.
struct LearnedServers: Sendable, Equatable {
    /// How long an announcement stays valid after its announcer was last heard, in seconds.
    static let lifetime: Int64 = 7 * 24 * 3_600
    /// How far in the future a timestamp may be, in seconds: clocks are sometimes set back.
    static let tolerance: Int64 = 300

    /// The name that the announcer authenticated with, lower-cased.
    var announcer: String
    /// The announcer's incarnation, as 32 hex digits. Versions of different incarnations are not comparable.
    var instance: String
    var announcement: ServerAnnouncement
    /// Unix time.
    var heard: Int64

    /// Whether it was heard neither too long ago nor in the future.
    func isValid(at now: Int64) -> Bool {
        (0...now + Self.tolerance).contains(self.heard) && now - self.heard <= Self.lifetime
    }
}

/// The server addresses that a client knows: configured ones, which never expire, and announced ones. An announcement is
/// valid until it is replaced, or for a week after its server was last heard. Times are Unix time.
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

    /// Restores the unexpired entries of an earlier run.
    mutating func restore(_ learned: [LearnedServers], at now: Int64) {
        // Oldest first, so that the most recent entries survive eviction.
        for entry in learned.sorted(by: { ($0.heard, $0.announcer) < ($1.heard, $1.announcer) })
        where entry.isValid(at: now) {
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
        self.makeRoom()
        let bounded = self.bounded(announcement)
        self.learnedByAnnouncer[announcer] = LearnedServers(
            announcer: announcer, instance: instance, announcement: bounded, heard: now)
        return bounded.servers != known?.announcement.servers
    }

    /// Renews the announcement of a connected server.
    mutating func heard(from announcer: String, at now: Int64) {
        self.learnedByAnnouncer[announcer.lowercased()]?.heard = now
    }

    /// Forgets what was announced too long ago.
    /// - Returns: whether the known addresses changed.
    @discardableResult
    mutating func expire(at now: Int64) -> Bool {
        let before = self.addresses
        self.learnedByAnnouncer = self.learnedByAnnouncer.filter { now - $0.value.heard <= LearnedServers.lifetime }
        return self.addresses != before
    }

    /// Applies a reload.
    mutating func replaceConfigured(_ addresses: [HostPort]) { self.configured = addresses.withoutDuplicates() }

    private mutating func makeRoom() {
        guard self.learnedByAnnouncer.count >= Self.maximumAnnouncers else { return }
        let oldest = self.learned.min { $0.heard < $1.heard }
        if let oldest { self.learnedByAnnouncer[oldest.announcer] = nil }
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

extension Sequence where Element: Hashable {
    /// The first of each, in order.
    func withoutDuplicates() -> [Element] {
        var seen: Set<Element> = []
        return self.filter { seen.insert($0).inserted }
    }
}
