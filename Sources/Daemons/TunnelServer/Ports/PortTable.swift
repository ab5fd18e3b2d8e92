import ClusterAPI
import Settings
import Support
import TunnelWire

/// The exposure that a mapped port leads to.
struct PortHolder: Hashable, Sendable {
    var client: String
    var exposure: String
}

/// The listener that a mapped port should have.
struct PortListener: Equatable, Sendable {
    /// Nil for a shared port, whose listener stays while its sharers come and go.
    var holder: PortHolder?
    /// The text of the exposure's `PortBinding`.
    var bind: String?
}

/// An exposure that serves a shared port.
struct PortSharer: Equatable, Sendable {
    var holder: PortHolder
    var isHealthy: Bool
}

/// Which ports this server listens on, and for which exposure: the fixed ports of all clients in the cluster, and the dynamic
/// ports that the leader has assigned. Sans-IO.
struct PortTable: Sendable {
    /// A fixed port in a registration on one server.
    private struct Claim: Equatable, Sendable {
        var holder: PortHolder
        /// Milliseconds since 1970.
        var claimedAt: UInt64
        var isHealthy: Bool
        var isOpen: Bool
        var bind: String?

        /// The oldest claim wins; ties are broken by client name.
        func precedes(_ other: Claim) -> Bool {
            (self.claimedAt, self.holder.client, self.holder.exposure)
                < (other.claimedAt, other.holder.client, other.holder.exposure)
        }
    }

    /// A client on one server.
    struct Source: Hashable, Sendable {
        var server: ServerName
        var client: String
    }

    private(set) var reservations = PortReservations()
    private var shares: [PortShare] = []
    private var claims: [ListenPort: [Source: Claim]] = [:]
    private var claimed: [Source: Set<ListenPort>] = [:]
    private var assigned: [ListenPort: MappedPort] = [:]
    private var ports: [PortHolder: ListenPort] = [:]
    /// The health of exposures with an assigned port, as reported by each source.
    private var assignedHealth: [PortHolder: [Source: Bool]] = [:]
    /// The exposures of a registration that have, or wait for, an assigned port.
    private var wanting: [Source: Set<PortHolder>] = [:]
    /// Ports whose last claim is gone. They stay open for a while, because the client may be moving to another server.
    private var lingering: [ListenPort: (holder: PortHolder, bind: String?, until: Instant)] = [:]
    /// The highest fencing token seen for each port.
    private var tokens: [ListenPort: Ballot] = [:]
    /// Ports whose state may have changed.
    private(set) var changed: Set<ListenPort> = []

    /// How long a port stays open after its last claim is gone.
    static let linger = Duration.seconds(60)

    // MARK: Reading

    /// The exposure that the port belongs to, if any. An assignment takes precedence over claims.
    func holder(of port: ListenPort) -> PortHolder? {
        if let holder = self.firmHolder(of: port) ?? self.carriedHolder(of: port) { return holder }
        return self.lingering[port].flatMap { self.mayHave(port, client: $0.holder.client) ? $0.holder : nil }
    }

    /// Like `holder(of:)`, but ignores ports that are only kept for an absent client.
    func firmHolder(of port: ListenPort) -> PortHolder? {
        if let assigned = self.assigned[port] { return PortHolder(client: assigned.client, exposure: assigned.exposure) }
        return self.claimant(of: port)
    }

    private func claimant(of port: ListenPort) -> PortHolder? {
        self.claims[port]?.values.filter { self.mayHave(port, client: $0.holder.client) }.min { $0.precedes($1) }?.holder
    }

    /// The list of a shared port takes the place of its reservations.
    private func mayHave(_ port: ListenPort, client: String) -> Bool {
        if self.shares.cover(port.number) { return self.shares.list(client, for: port.number) }
        return self.reservations.holder(of: port).map { $0.client == client } ?? true
    }

    /// The text of the `PortBinding` that a holder asks for.
    private func binding(of holder: PortHolder, on port: ListenPort) -> String? {
        let claims: [Claim] = self.claims[port]?.values.filter { $0.holder == holder } ?? []
        // Servers disagree only while a reload of the client spreads. An explicit address or allow_from wins meanwhile.
        if !claims.isEmpty { return claims.compactMap(\.bind).max() }
        return self.lingering[port].flatMap { $0.holder == holder ? $0.bind : nil }
    }

    /// Why an exposure cannot have this fixed port; nil if it can.
    /// - Parameter bind: the text of its `PortBinding`.
    func conflict(on port: ListenPort, for holder: PortHolder, bind: String? = nil) -> String? {
        let isListed: Bool = self.shares.list(holder.client, for: port.number)
        if let other = self.firmHolder(of: port) {
            guard other != holder else { return nil }
            let taken: String = PortProblem.text(port: "\(port)", heldBy: other.exposure) + " of client \(other.client)"
            guard isListed, self.assigned[port] == nil, other.client != holder.client else { return taken }
            // There is one listener, and no sharer may get a caller that it has not asked for.
            return bind == self.binding(of: other, on: port) ? nil : "\(taken): to share it, use the same bind and allow_from"
        }
        guard !isListed, let client = self.reservations.holder(of: port)?.client, client != holder.client else { return nil }
        let remedy = "choose another, or run gotunnelctl release \(port.number) on a server"
        return PortProblem.text(port: "\(port)", reservedFor: client) + ": \(remedy)"
    }

    /// The exposure that got this dynamic port from a standalone server. It keeps the port until the cluster's leader decides.
    private func carriedHolder(of port: ListenPort) -> PortHolder? {
        guard let (client, reservation) = self.reservations.holder(of: port) else { return nil }
        return reservation.pickedFor.map { PortHolder(client: client, exposure: $0) }
    }

    /// The dynamic port that an exposure had before this cluster existed.
    func carriedPort(of holder: PortHolder) -> UInt16? {
        self.reservations.active(of: holder.client).map(\.port).first { self.carriedHolder(of: $0) == holder }?.number
    }

    /// Whether to listen: not while every registration of the exposure has withdrawn it. With no registration at all,
    /// connections are accepted and wait for the client.
    func isWanted(_ port: ListenPort) -> Bool {
        guard let holder = self.holder(of: port) else { return false }
        if self.isShared(port) { return !self.sharers(of: port).isEmpty }
        var health = self.claims[port]?.values.filter { $0.holder == holder }.map(\.isOpen) ?? []
        if self.assigned[port] != nil, let said = self.assignedHealth[holder] { health += said.values }
        return health.isEmpty || health.contains(true)
    }

    /// Nil if the port should be closed.
    func listener(on port: ListenPort) -> PortListener? {
        guard self.isWanted(port), let holder = self.holder(of: port) else { return nil }
        return PortListener(holder: self.isShared(port) ? nil : holder, bind: self.binding(of: holder, on: port))
    }

    /// A dynamic port stays with its exposure.
    private func isShared(_ port: ListenPort) -> Bool {
        self.shares.cover(port.number) && self.assigned[port] == nil
            && (self.claimant(of: port) != nil || self.carriedHolder(of: port) == nil)
    }

    /// The exposures that take a shared port's connections, sorted by client; empty for any other port.
    func sharers(of port: ListenPort) -> [PortSharer] {
        guard self.isShared(port), let first = self.holder(of: port) else { return [] }
        // While the port lingers, connections wait for the last one.
        guard let claims = self.claims[port] else { return [PortSharer(holder: first, isHealthy: false)] }
        let bind: String? = self.binding(of: first, on: port)
        let open: [Claim] = claims.values.filter { $0.isOpen && $0.bind == bind && self.mayHave(port, client: $0.holder.client) }
        // A server that has lost the client's link still has its last word, so one "unhealthy" decides.
        let sick = Set(claims.values.filter { !$0.isHealthy }.map(\.holder))
        let sharers: [PortSharer] = Set(open.map(\.holder)).map { PortSharer(holder: $0, isHealthy: !sick.contains($0)) }
        return sharers.sorted { ($0.holder.client, $0.holder.exposure) < ($1.holder.client, $1.holder.exposure) }
    }

    /// The dynamic port of an exposure.
    func assignedPort(of holder: PortHolder) -> UInt16? { self.ports[holder]?.number }

    /// When the holder's client was first granted this port; nil if it has not been.
    func claimedAt(_ port: ListenPort, by holder: PortHolder) -> UInt64? {
        if let (client, reservation) = self.reservations.holder(of: port), client == holder.client {
            return reservation.claimedAt
        }
        return self.claims[port]?.values.filter { $0.holder == holder }.map(\.claimedAt).min()
    }

    /// Every port that has a holder.
    var all: [ListenPort] {
        let carried = self.reservations.ports.filter { self.carriedHolder(of: $0) != nil }
        return Set(self.claims.keys).union(self.assigned.keys).union(self.lingering.keys).union(carried).sorted()
    }

    /// The ports that may have changed since the last call.
    mutating func takeChanged() -> [ListenPort] {
        defer { self.changed = [] }
        return self.changed.union(self.reservations.takeChangedPorts()).sorted()
    }

    /// The reservations that have changed since the last call; a nil record means that the client has none left.
    mutating func takeChangedReservations() -> [(client: String, record: ReservationRecord?)] {
        self.reservations.takeChangedClients().map { ($0, self.reservations.record(of: $0)) }
    }

    // MARK: Changes

    mutating func setShares(_ shares: [PortShare]) {
        guard shares != self.shares else { return }
        self.shares = shares
        self.changed.formUnion(self.all)
    }

    /// Replaces a client's registration on a server; nil removes it. The record is always complete, and only the ports for which
    /// it differs from the previous one count as changed.
    /// - Parameter time: milliseconds since 1970, here and below.
    mutating func set(_ source: Source, _ record: ClientRecord?, now: Instant, time: UInt64) {
        var claims: [ListenPort: Claim] = [:]
        var health: [PortHolder: Bool] = [:]
        for exposure in record?.exposures ?? [] {
            let holder = PortHolder(client: source.client, exposure: exposure.name)
            switch exposure.port {
            case .none: break
            case .assigned: health[holder] = exposure.isOpen
            case .fixed(let number, let claimedAt):
                let port = ListenPort(number, isUDP: exposure.listener.isUDP)
                let claim = Claim(
                    holder: holder, claimedAt: claimedAt, isHealthy: exposure.isHealthy, isOpen: exposure.isOpen,
                    bind: exposure.listener.bind)
                if claims[port].map(claim.precedes) ?? true { claims[port] = claim }
                // A dynamic port that it had before would lead to it by TCP, at the default address.
                if !exposure.listener.isDefault { health[holder] = false }
            }
        }
        // Only new claims: a repeated one may have just been released on another server.
        let new = claims.filter { self.claims[$0.key]?[source]?.claimedAt != $0.value.claimedAt }
        self.reservations.use(new.mapValues(\.claimedAt), by: source.client, at: time)
        // A port lingers only if its client is gone, not if a connected client has dropped it.
        self.replaceClaims(of: source, with: claims, until: record == nil ? now + Self.linger : nil)
        self.replaceHealth(by: source, with: health)
    }

    /// - Parameter until: when a port without claims stops lingering; nil closes it at once.
    private mutating func replaceClaims(of source: Source, with claims: [ListenPort: Claim], until: Instant?) {
        let ports = self.claimed[source, default: []].union(claims.keys)
        for port in ports where self.claims[port]?[source] != claims[port] {
            let former = self.claims[port]?[source]
            self.claims[port, default: [:]][source] = claims[port]
            self.lingering[port] = nil
            if self.claims[port]?.isEmpty == true {
                self.claims[port] = nil
                if let former, let until { self.lingering[port] = (former.holder, former.bind, until) }
            }
            self.changed.insert(port)
        }
        self.claimed[source] = claims.isEmpty ? nil : Set(claims.keys)
    }

    private mutating func replaceHealth(by source: Source, with health: [PortHolder: Bool]) {
        let holders = self.wanting[source, default: []].union(health.keys)
        for holder in holders where self.assignedHealth[holder]?[source] != health[holder] {
            self.assignedHealth[holder, default: [:]][source] = health[holder]
            self.assignedHealth.removeIfEmpty(holder)
            if let port = self.ports[holder] { self.changed.insert(port) }
        }
        self.wanting[source] = health.isEmpty ? nil : Set(health.keys)
    }

    /// Replaces the leader's assignments. One with a lower fencing token than was already seen for its port is ignored.
    mutating func assign(_ ports: [MappedPort]) {
        var next: [ListenPort: MappedPort] = [:]
        for port in ports where self.tokens[ListenPort(port.port)].map({ $0 <= port.token }) ?? true {
            next[ListenPort(port.port)] = port
            self.tokens[ListenPort(port.port)] = port.token
        }
        for (port, old) in self.assigned where next[port] != old { self.changed.insert(port) }
        for (port, new) in next where self.assigned[port] != new { self.changed.insert(port) }
        self.assigned = next
        self.ports = [:]
        for (port, grant) in next { self.ports[PortHolder(client: grant.client, exposure: grant.exposure)] = port }
    }

    /// Drops the assignment that was made under this token.
    mutating func unassign(_ port: ListenPort, token: Ballot) {
        self.tokens[port] = max(token, self.tokens[port] ?? .zero)
        self.changed.insert(port)
        guard let old = self.assigned[port], old.token <= token else { return }
        self.assigned[port] = nil
        self.ports[PortHolder(client: old.client, exposure: old.exposure)] = nil
    }

    /// Drops the lingering ports whose client has not returned.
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

    /// Releases the reservations that a client's registration no longer asks for. Its registry records cannot be used for this:
    /// they also omit what a server's rules forbid, and are empty at the start of a session.
    mutating func keepOnly(_ exposures: [ExposureDeclaration], of client: String, time: UInt64) {
        let fixed = Set(exposures.compactMap(\.listenPort))
        let picked = Set(exposures.filter(\.wantsPort).map(\.name))
        self.reservations.release(of: client, at: time) { reservation in
            if let exposure = reservation.pickedFor, picked.contains(exposure) { return false }
            return !fixed.contains(reservation.port)
        }
    }

    /// Merges reservations from a peer or from disk.
    /// - Parameter own: the client on this server. Its current claims stay reserved, whatever the peer's copy says.
    mutating func merge(_ record: ReservationRecord, of own: Source, time: UInt64) {
        self.reservations.merge(record, of: own.client, at: time)
        self.reserveClaims(of: own, time: time)
        self.dropSettledCarriedPorts(of: own.client, time: time)
    }

    /// An operator frees a port whose client is away.
    mutating func release(_ port: ListenPort, time: UInt64) -> Release {
        if let holder = self.firmHolder(of: port) { return self.assigned[port] == nil ? .inUse(holder) : .picked(holder) }
        guard let client = self.reservations.holder(of: port)?.client else { return .notReserved }
        self.reservations.release(port, at: time)
        self.lingering[port] = nil
        // A server of an earlier version may have granted it to another client meanwhile.
        for source in self.claims[port, default: [:]].keys { self.reserveClaims(of: source, time: time) }
        return .released(client: client)
    }

    /// Ends one client's reservation, also of a port that others share.
    mutating func release(_ port: ListenPort, of client: String, time: UInt64) {
        guard !self.claims[port, default: [:]].keys.contains(where: { $0.client == client }) else { return }
        self.reservations.release(of: client, at: time) { $0.port == port }
        if self.lingering[port]?.holder.client == client { self.lingering[port] = nil }
    }

    /// Frees the TCP and the UDP port of a number. The result is that of the one that was freed, or else of the one that is held.
    mutating func release(number: UInt16, time: UInt64) -> Release {
        let tcp = self.release(ListenPort(number), time: time)
        let udp = self.release(ListenPort(number, isUDP: true), time: time)
        if case .released = udp { return udp }
        return tcp == .notReserved ? udp : tcp
    }

    /// The leader has refused to give an exposure its carried port.
    mutating func dropCarriedPort(of holder: PortHolder, time: UInt64) {
        self.reservations.release(of: holder.client, at: time) { $0.pickedFor == holder.exposure }
    }

    /// Releases the carried ports that the assignments now cover. To be called when those have changed.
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

    /// Refreshes the reservations in use and expires the others. To be called periodically.
    mutating func sweepReservations(time: UInt64) {
        for source in self.claimed.keys { self.reserveClaims(of: source, time: time) }
        self.reservations.expire(at: time)
    }

    private mutating func reserveClaims(of source: Source, time: UInt64) {
        var ports: [ListenPort: UInt64] = [:]
        for port in self.claimed[source] ?? [] { ports[port] = self.claims[port]?[source]?.claimedAt }
        self.reservations.use(ports, by: source.client, at: time)
    }
}
