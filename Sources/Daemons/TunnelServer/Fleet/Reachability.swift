import Addresses

/// What the servers last saw of a worker.
struct Sighting {
    enum Presence {
        case online
        /// The worker's connections were closed or reset, or this process has not seen it.
        case disconnected
        case timedOut
    }

    var presence: Presence = .disconnected
    /// Where its latest link came from; empty if it never had one.
    var address: String = ""
    /// The unit is milliseconds since 1970.
    var lastSeen: UInt64 = 0
}

/// Judges by the other workers whether a silent one could reach the servers if it were running. Pure.
struct Reachability {
    /// In milliseconds. Workers that fall silent this close together may have lost the same line.
    private static let togetherWithin: UInt64 = 60_000

    let isAnyOnline: Bool
    /// The networks from which at least one worker is online.
    private let networks: Set<CIDR>
    /// Whether a worker is online from beyond the servers' own networks: from any address, and from a public one.
    private let isReached: (atAll: Bool, publicly: Bool)
    private let silentTogether: Set<String>

    /// - Parameter own: the networks that reach the servers without an uplink.
    init(_ fleet: [String: Sighting], own: [CIDR]) {
        let online: [Sighting] = fleet.values.filter { $0.presence == .online }
        let addresses: Set<IPAddress> = Set(online.compactMap(Self.address))
        let remote: Set<IPAddress> = addresses.filter { address in !address.isLoopback && !own.contains { $0.contains(address) } }
        self.isAnyOnline = !online.isEmpty
        self.networks = Set(addresses.map(Self.network))
        self.isReached = (!remote.isEmpty, !remote.allSatisfy(Self.isInternal))
        // After a restart, this process cannot tell who has timed out.
        let offline: [String: Sighting] = fleet.filter { $0.value.presence != .online }
        self.silentTogether = Self.together(offline.filter { $0.value.presence == .timedOut })
            .union(Self.together(offline).filter { offline[$0]?.presence == .disconnected })
    }

    /// True if a worker of its network is online. If it fell silent alone, any worker that needs the servers' uplink will do.
    func isPathUp(from name: String, _ sighting: Sighting) -> Bool {
        let address: IPAddress? = Self.address(of: sighting)
        if let address, self.networks.contains(Self.network(around: address)) { return true }
        guard !self.silentTogether.contains(name) else { return false }
        if let address, Self.isInternal(address) { return self.isReached.atAll }
        return self.isReached.publicly
    }

    static func network(around address: IPAddress) -> CIDR { CIDR(around: address, length: address.isIPv6 ? 64 : 24) }

    private static func address(of sighting: Sighting) -> IPAddress? { HostPort(sighting.address)?.address?.unmapped }

    /// Such an address may belong to another network of the servers' site.
    private static func isInternal(_ address: IPAddress) -> Bool { address.isPrivate || address.isUniqueLocal }

    private static func together(_ sightings: [String: Sighting]) -> Set<String> {
        let ordered: [(key: String, value: Sighting)] = sightings.sorted { $0.value.lastSeen < $1.value.lastSeen }
        let pairs = zip(ordered, ordered.dropFirst()).filter { $1.value.lastSeen - $0.value.lastSeen <= Self.togetherWithin }
        return Set(pairs.flatMap { [$0.key, $1.key] })
    }
}
