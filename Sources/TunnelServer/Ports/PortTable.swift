import ClusterAPI
import Support
import TunnelWire

/// What a mapped port leads to.
struct PortHolder: Hashable, Sendable {
    var client: String
    var exposure: String
}

/// Which ports this server listens on, and for whom: those that clients' configurations name, wherever in the cluster the
/// client is, and those that the leader gave out. Sans-IO.
struct PortTable: Sendable {
    /// A registration that names a port, at one server.
    private struct Claim: Equatable, Sendable {
        var holder: PortHolder
        /// Milliseconds since 1970.
        var claimedAt: UInt64
        var isHealthy: Bool

        /// Of several claims the oldest holds, then the one with the lesser client name.
        func precedes(_ other: Claim) -> Bool {
            (self.claimedAt, self.holder.client, self.holder.exposure)
                < (other.claimedAt, other.holder.client, other.holder.exposure)
        }
    }

    /// Which client at which server.
    struct Source: Hashable, Sendable {
        var server: ServerName
        var client: String
    }

    private(set) var reservations = PortReservations()
    private var claims: [UInt16: [Source: Claim]] = [:]
    private var claimed: [Source: Set<UInt16>] = [:]
    private var assigned: [UInt16: MappedPort] = [:]
    private var ports: [PortHolder: UInt16] = [:]
    /// The health of exposures with an assigned port, by who says so.
    private var assignedHealth: [PortHolder: [Source: Bool]] = [:]
    /// The exposures of a registration that have, or wait for, an assigned port.
    private var wanting: [Source: Set<PortHolder>] = [:]
    /// Claims that vanished: the port stays as it is for a while, because the client may be on its way to another server.
    private var lingering: [UInt16: (holder: PortHolder, until: Instant)] = [:]
    /// The highest token heard of for each port.
    private var tokens: [UInt16: Ballot] = [:]
    /// Ports where something may be different now.
    private(set) var changed: Set<UInt16> = []

    /// How long a port stays when nobody claims it any more.
    static let linger = Duration.seconds(60)

    // MARK: Reading

    /// Whom the port belongs to; nil: nobody. An assigned port is its holder's.
    func holder(of port: UInt16) -> PortHolder? {
        if let holder = self.firmHolder(of: port) ?? self.carriedHolder(of: port) { return holder }
        return self.lingering[port].flatMap { self.reserver(of: port, otherThan: $0.holder.client) == nil ? $0.holder : nil }
    }

    /// The same, but for a port that is only kept for a client that went away.
    func firmHolder(of port: UInt16) -> PortHolder? {
        if let assigned = self.assigned[port] { return PortHolder(client: assigned.client, exposure: assigned.exposure) }
        return self.claimant(of: port)
    }

    private func claimant(of port: UInt16) -> PortHolder? {
        self.claims[port]?.values.filter { self.reserver(of: port, otherThan: $0.holder.client) == nil }
            .min { $0.precedes($1) }?.holder
    }

    private func reserver(of port: UInt16, otherThan client: String) -> String? {
        self.reservations.holder(of: port).flatMap { $0.client == client ? nil : $0.client }
    }

    /// Why an exposure cannot have this fixed port; nil: it can.
    func conflict(on port: UInt16, for holder: PortHolder) -> String? {
        if let other = self.firmHolder(of: port) {
            return other == holder ? nil : "port \(port) belongs to exposure \(other.exposure) of client \(other.client)"
        }
        return self.reserver(of: port, otherThan: holder.client).map {
            "port \(port) is reserved for client \($0): choose another, or run gotunnelctl release \(port) on a server"
        }
    }

    /// Whom a server picked the port for while it ran alone. It leads there until the cluster's leader has decided.
    private func carriedHolder(of port: UInt16) -> PortHolder? {
        guard let (client, reservation) = self.reservations.holder(of: port) else { return nil }
        return reservation.pickedFor.map { PortHolder(client: client, exposure: $0) }
    }

    /// The port that was picked for an exposure before there was this cluster.
    func carriedPort(of holder: PortHolder) -> UInt16? {
        self.reservations.active(of: holder.client).map(\.port).first { self.carriedHolder(of: $0) == holder }
    }

    /// Whether to listen: not while every registration of the exposure says that its target is down. Without any, those who
    /// connect wait for the client.
    func isWanted(_ port: UInt16) -> Bool {
        guard let holder = self.holder(of: port) else { return false }
        var health = self.claims[port]?.values.filter { $0.holder == holder }.map(\.isHealthy) ?? []
        if self.assigned[port] != nil, let said = self.assignedHealth[holder] { health += said.values }
        return health.isEmpty || health.contains(true)
    }

    /// The port that the leader gave to an exposure.
    func assignedPort(of holder: PortHolder) -> UInt16? { self.ports[holder] }

    /// When the holder's client was first granted this port; nil if it has not been.
    func claimedAt(_ port: UInt16, by holder: PortHolder) -> UInt64? {
        if let (client, reservation) = self.reservations.holder(of: port), client == holder.client {
            return reservation.claimedAt
        }
        return self.claims[port]?.values.filter { $0.holder == holder }.map(\.claimedAt).min()
    }

    /// Every port that somebody holds.
    var all: [UInt16] {
        let carried = self.reservations.ports.filter { self.carriedHolder(of: $0) != nil }
        return Set(self.claims.keys).union(self.assigned.keys).union(self.lingering.keys).union(carried).sorted()
    }

    /// What may be different since this was last called.
    mutating func takeChanged() -> [UInt16] {
        defer { self.changed = [] }
        return self.changed.union(self.reservations.takeChangedPorts()).sorted()
    }

    /// The reservations that are different since this was last called; nil: the client has none any more.
    mutating func takeChangedReservations() -> [(client: String, record: ReservationRecord?)] {
        self.reservations.takeChangedClients().map { ($0, self.reservations.record(of: $0)) }
    }

    var nextLingerEnd: Instant? { self.lingering.values.map(\.until).min() }

    // MARK: Changes

    /// A client's registration at a server, or none any more. It is told whole whenever anything in it is different: only the
    /// ports of which it says something else than before count as changed.
    /// - Parameter time: milliseconds since 1970, here and below.
    mutating func set(_ source: Source, _ record: ClientRecord?, now: Instant, time: UInt64) {
        var claims: [UInt16: Claim] = [:]
        var health: [PortHolder: Bool] = [:]
        for exposure in record?.exposures ?? [] {
            let holder = PortHolder(client: source.client, exposure: exposure.name)
            switch exposure.port {
            case .none: break
            case .assigned: health[holder] = exposure.isHealthy
            case .fixed(let port, let claimedAt):
                let claim = Claim(holder: holder, claimedAt: claimedAt, isHealthy: exposure.isHealthy)
                if claims[port].map(claim.precedes) ?? true { claims[port] = claim }
            }
        }
        // Only what is new: a claim that is merely repeated may have been given up at another server a moment ago.
        let new = claims.filter { self.claims[$0.key]?[source]?.claimedAt != $0.value.claimedAt }
        self.reservations.use(new.mapValues(\.claimedAt), by: source.client, at: time)
        // A client that is there and does not name a port any more is not waited for.
        self.replaceClaims(of: source, with: claims, until: record == nil ? now + Self.linger : nil)
        self.replaceHealth(by: source, with: health)
    }

    /// - Parameter until: how long a port stays that nobody claims any more; nil: it does not.
    private mutating func replaceClaims(of source: Source, with claims: [UInt16: Claim], until: Instant?) {
        let ports = self.claimed[source, default: []].union(claims.keys)
        for port in ports where self.claims[port]?[source] != claims[port] {
            let former = self.claims[port]?[source]
            self.claims[port, default: [:]][source] = claims[port]
            self.lingering[port] = nil
            if self.claims[port]?.isEmpty == true {
                self.claims[port] = nil
                if let former, let until { self.lingering[port] = (former.holder, until) }
            }
            self.changed.insert(port)
        }
        self.claimed[source] = claims.isEmpty ? nil : Set(claims.keys)
    }

    private mutating func replaceHealth(by source: Source, with health: [PortHolder: Bool]) {
        let holders = self.wanting[source, default: []].union(health.keys)
        for holder in holders where self.assignedHealth[holder]?[source] != health[holder] {
            self.assignedHealth[holder, default: [:]][source] = health[holder]
            if self.assignedHealth[holder]?.isEmpty == true { self.assignedHealth[holder] = nil }
            if let port = self.ports[holder] { self.changed.insert(port) }
        }
        self.wanting[source] = health.isEmpty ? nil : Set(health.keys)
    }

    /// All that the leader gave out. A port is never given back to the holder of a lower token than was heard of.
    mutating func assign(_ ports: [MappedPort]) {
        var next: [UInt16: MappedPort] = [:]
        for port in ports where self.tokens[port.port].map({ $0 <= port.token }) ?? true {
            next[port.port] = port
            self.tokens[port.port] = port.token
        }
        for (port, old) in self.assigned where next[port] != old { self.changed.insert(port) }
        for (port, new) in next where self.assigned[port] != new { self.changed.insert(port) }
        self.assigned = next
        self.ports = [:]
        for port in next.values { self.ports[PortHolder(client: port.client, exposure: port.exposure)] = port.port }
    }

    /// The grant of this token ends: the port is no longer known here.
    mutating func unassign(_ port: UInt16, token: Ballot) {
        self.tokens[port] = max(token, self.tokens[port] ?? .zero)
        self.changed.insert(port)
        guard let old = self.assigned[port], old.token <= token else { return }
        self.assigned[port] = nil
        self.ports[PortHolder(client: old.client, exposure: old.exposure)] = nil
    }

    /// Nobody came back for these ports.
    mutating func expire(now: Instant) {
        for (port, entry) in self.lingering where entry.until <= now {
            self.lingering[port] = nil
            self.changed.insert(port)
        }
    }
}

// MARK: Reservations

extension PortTable {
    enum Release: Equatable {
        case released(client: String)
        case inUse(PortHolder)
        case picked(PortHolder)
        case notReserved
    }

    /// A client has said what it wants, and gives up the rest. Its records cannot say that: they also lack what a server's rules
    /// forbid, and everything at the start of a session.
    mutating func keepOnly(_ exposures: [ExposureDeclaration], of client: String, time: UInt64) {
        let (fixed, picked) = (Set(exposures.compactMap(\.mappedPort)), Set(exposures.filter(\.wantsPort).map(\.name)))
        self.reservations.release(of: client, at: time) { !fixed.contains($0.port) && $0.pickedFor.map(picked.contains) != true }
    }

    /// Takes in a peer's reservations, or those from the disk.
    /// - Parameter own: the client at this server. What it has here now stays reserved, whatever the peer has heard.
    mutating func merge(_ record: ReservationRecord, of own: Source, time: UInt64) {
        self.reservations.merge(record, of: own.client, at: time)
        self.reserveClaims(of: own, time: time)
        self.dropSettledCarriedPorts(of: own.client, time: time)
    }

    /// An operator frees a port whose client is away.
    mutating func release(_ port: UInt16, time: UInt64) -> Release {
        if let holder = self.firmHolder(of: port) { return self.assigned[port] == nil ? .inUse(holder) : .picked(holder) }
        guard let client = self.reservations.holder(of: port)?.client else { return .notReserved }
        self.reservations.release(port, at: time)
        self.lingering[port] = nil
        // A server of an earlier version may have granted it to another client meanwhile.
        for source in self.claims[port, default: [:]].keys { self.reserveClaims(of: source, time: time) }
        return .released(client: client)
    }

    /// The leader does not give this port to the exposure that it was picked for.
    mutating func dropCarriedPort(of holder: PortHolder, time: UInt64) {
        self.reservations.release(of: holder.client, at: time) { $0.pickedFor == holder.exposure }
    }

    /// From now on the assignments say whose these ports are. To be called when they have changed.
    mutating func dropSettledCarriedPorts(time: UInt64) {
        let clients = self.reservations.ports.compactMap { self.carriedHolder(of: $0)?.client }
        for client in Set(clients) { self.dropSettledCarriedPorts(of: client, time: time) }
    }

    private mutating func dropSettledCarriedPorts(of client: String, time: UInt64) {
        self.reservations.release(of: client, at: time) { [assigned, ports] reservation in
            guard let exposure = reservation.pickedFor else { return false }
            return assigned[reservation.port] != nil || ports[PortHolder(client: client, exposure: exposure)] != nil
        }
    }

    /// Records which reservations are in use, and ends those that have long been unused. To be called now and then.
    mutating func sweepReservations(time: UInt64) {
        for source in self.claimed.keys { self.reserveClaims(of: source, time: time) }
        self.reservations.expire(at: time)
    }

    private mutating func reserveClaims(of source: Source, time: UInt64) {
        var ports: [UInt16: UInt64] = [:]
        for port in self.claimed[source] ?? [] { ports[port] = self.claims[port]?[source]?.claimedAt }
        self.reservations.use(ports, by: source.client, at: time)
    }
}
