import ClusterAPI
import Daemon
import ServerFiles
import Settings
import Support
import Synchronization
import TunnelWire

/// The event loops' view of the cluster: which server holds which client, which offers which service, and which ports to listen
/// on. The control plane updates it; readers take a short lock and never wait for I/O.
final class ClusterDirectory: Sendable {
    /// A client's registration at another server.
    struct Owner: Sendable, Equatable {
        var server: ServerName
        var record: ClientRecord
    }

    enum Change: Sendable {
        /// A client's registration on another server has changed.
        case client(String)
        /// The listed ports may have to be bound, unbound or given to another holder.
        case ports([ListenPort])
        /// The other servers or their records have changed.
        case servers
        /// Another server allows one of its clients these routes; they are nil when they are withdrawn.
        case routes(RouteClaims?, client: String, server: ServerName)
        case reservations
    }

    let changes = Broadcast<Change>()

    private struct State {
        /// The clients of this server.
        var own: [String: ClientRecord] = [:]
        var owners: [String: [ServerName: ClientRecord]] = [:]
        /// The clients that `repeatChallenges` has to look at: those that have changed or were challenged the last time.
        var unchecked: Set<String> = []
        /// Registrations whose server turned out not to hold the client; ignored for a while.
        var stale: [String: [ServerName: ClientRecord]] = [:]
        var services: [String: [ServerName: ServiceRecord]] = [:]
        var servers: [ServerName: ServerRecord] = [:]
        /// Outlives a dead member's record. Otherwise clients would be told to dial its address in the controllers' network.
        var advertised: [ServerName: [PeerAddress]] = [:]
        var members: [ServerName: MemberView] = [:]
        var knownPeers = KnownPeers()
        var ports = PortTable()
        var leadership: Leadership?
        var elections = ElectionHistory()
        var requests: [UInt64: @Sendable (RequestOutcome) -> Void] = [:]
        /// Starts at a random value: an answer to the previous process may still be in flight.
        var lastRequest = UInt64.random(in: 0..<1 << 62)
    }

    let name: ServerName
    private let post: @Sendable (ClusterInput) -> Void
    private let state = Mutex(State())

    init(name: ServerName, post: @escaping @Sendable (ClusterInput) -> Void) {
        self.name = name
        self.post = post
    }

    // MARK: Reading

    /// The other servers that hold a client, newest session first.
    func owners(of client: String) -> [Owner] {
        self.state.withLock { state in
            let stale = state.stale[client] ?? [:]
            return (state.owners[client] ?? [:]).filter { stale[$0.key] != $0.value }
                .map { Owner(server: $0.key, record: $0.value) }
                .sorted { ($0.record.since, $1.server) > ($1.record.since, $0.server) }
        }
    }

    /// This server's own session with a client.
    func ownRecord(of client: String) -> ClientRecord? { self.state.withLock { $0.own[client] } }

    /// Like `owners(of:)`, but unsorted and including those marked stale: a client with a broken link still holds its name.
    func holders(of client: String) -> [Owner] {
        self.state.withLock { ($0.owners[client] ?? [:]).map { Owner(server: $0.key, record: $0.value) } }
    }

    /// The servers, sorted by name, that are not draining and offer a service with the given health.
    func servers(offering service: String, healthy: Bool) -> [ServerName] {
        self.state.withLock { state in
            (state.services[service] ?? [:]).filter { $0.value.isHealthy == healthy && state.servers[$0.key]?.isDraining != true }
                .keys
                .sorted()
        }
    }

    func isDraining(_ server: ServerName) -> Bool { self.state.withLock { $0.servers[server]?.isDraining ?? false } }

    /// The other members that have not left, with their registry records.
    var otherServers: [(member: MemberView, record: ServerRecord?)] {
        self.state.withLock { state in
            state.members.values.filter { $0.name != self.name && $0.state != .left }.sorted { $0.name < $1.name }
                .map { ($0, state.servers[$0.name]) }
        }
    }

    /// The client addresses that each member last advertised.
    var advertised: [ServerName: [PeerAddress]] { self.state.withLock { $0.advertised } }

    var knownPeers: KnownPeers {
        get { self.state.withLock { $0.knownPeers } }
        set { self.state.withLock { $0.knownPeers = newValue } }
    }

    var deadServers: [ServerName] { self.state.withLock { $0.members.values.filter { $0.state == .dead }.map(\.name).sorted() } }

    /// The address at which peers dial a server.
    func address(of server: ServerName) -> PeerAddress? { self.state.withLock { $0.members[server]?.addresses.first } }

    /// The clients of other servers, sorted by name.
    var clientsElsewhere: [(client: String, owners: [Owner])] {
        self.state.withLock { state in
            state.owners.keys.sorted().map { client in
                (
                    client,
                    (state.owners[client] ?? [:]).map { Owner(server: $0.key, record: $0.value) }.sorted { $0.server < $1.server }
                )
            }
        }
    }

    /// The registrations of clients on other servers. A copy on write, so that a search of a large fleet holds no lock.
    var registrations: [String: [ServerName: ClientRecord]] { self.state.withLock { $0.owners } }

    /// How many client names have a session on any server.
    var clientCount: Int {
        let (own, owners) = self.state.withLock { ($0.own, $0.owners) }
        return owners.count + own.keys.count { owners[$0] == nil }
    }

    var leadership: Leadership? { self.state.withLock { $0.leadership } }
    var recentElections: Int { self.state.withLock { $0.elections.count(now: .now) } }

    /// The clients with a session on any server.
    var clientNames: Set<String> { self.state.withLock { Set($0.own.keys).union($0.owners.keys) } }

    /// Any peer that runs an earlier version. A new key of the cluster settings is refused while there is one (CONTRIBUTING.md).
    func server(before release: String) -> ServerName? {
        self.otherServers.first { Version.isEarlier($0.record?.software ?? "", than: release) }?.member.name
    }

    // MARK: Ports

    /// The holder of a port, ignoring ports that are only kept for an absent client.
    func firmHolder(of port: ListenPort) -> PortHolder? { self.state.withLock { $0.ports.firmHolder(of: port) } }

    /// Nil if the port should be closed.
    func listener(on port: ListenPort) -> PortListener? { self.state.withLock { $0.ports.listener(on: port) } }

    /// Empty unless the port is shared.
    func sharers(of port: ListenPort) -> [PortSharer] { self.state.withLock { $0.ports.sharers(of: port) } }

    func setPortShares(_ shares: [PortShare]) { self.changePorts { $0.setShares(shares) } }

    var allPorts: [ListenPort] { self.state.withLock { $0.ports.all } }

    func assignedPort(of holder: PortHolder) -> UInt16? { self.state.withLock { $0.ports.assignedPort(of: holder) } }

    func claimedAt(_ port: ListenPort, by holder: PortHolder) -> UInt64? {
        self.state.withLock { $0.ports.claimedAt(port, by: holder) }
    }

    /// Gives up the ports of clients that did not return. To be called periodically.
    func expirePorts(now: Instant) { self.changePorts { $0.expire(now: now) } }

    func conflict(on port: ListenPort, for holder: PortHolder, bind: String?) -> String? {
        self.state.withLock { $0.ports.conflict(on: port, for: holder, bind: bind) }
    }

    func carriedPort(of holder: PortHolder) -> UInt16? { self.state.withLock { $0.ports.carriedPort(of: holder) } }

    func dropCarriedPort(of holder: PortHolder) {
        self.changePorts { $0.dropCarriedPort(of: holder, time: WallClock.milliseconds) }
    }

    var reservations: [String: ReservationRecord] {
        let reservations = self.state.withLock { $0.ports.reservations }
        return reservations.clients.reduce(into: [:]) { $0[$1] = reservations.record(of: $1) }
    }

    func merge(_ record: ReservationRecord, of client: String) {
        self.changePorts {
            $0.merge(record, of: PortTable.Source(server: self.name, client: client), time: WallClock.milliseconds)
        }
    }

    func keepOnly(_ exposures: [ExposureDeclaration], of client: String) {
        self.changePorts { $0.keepOnly(exposures, of: client, time: WallClock.milliseconds) }
    }

    func release(_ port: UInt16) -> PortTable.Release {
        self.changePorts { $0.release(number: port, time: WallClock.milliseconds) }
    }

    /// Ends a client's reservation of a port that it does not use.
    func release(_ port: ListenPort, of client: String) {
        self.changePorts { $0.release(port, of: client, time: WallClock.milliseconds) }
    }

    func sweepReservations() { self.changePorts { $0.sweepReservations(time: WallClock.milliseconds) } }

    /// Asks the leader for a port. `completion` is called on any thread, unless the request is withdrawn.
    func requestPort(_ request: PortRequest, completion: @escaping @Sendable (RequestOutcome) -> Void) -> UInt64 {
        let id = self.state.withLock { state in
            state.lastRequest += 1
            state.requests[state.lastRequest] = completion
            return state.lastRequest
        }
        self.post(.requestPort(id: id, request))
        return id
    }

    func withdraw(_ id: UInt64) {
        self.state.withLock { $0.requests[id] = nil }
        self.post(.withdrawRequest(id: id))
    }

    // MARK: Publishing

    /// - Parameter record: what a client of this server has registered; nil when its session has ended.
    func publish(client: String, _ record: ClientRecord?) {
        self.state.withLock { state in
            state.own[client] = record
            state.unchecked.insert(client)
        }
        self.setPorts(of: client, at: self.name, record)
        self.post(.publish(RegistryKey(.client, client), record.map { .client($0) }))
    }

    func publish(service: String, _ record: ServiceRecord?) {
        self.post(.publish(RegistryKey(.service, service), record.map { .service($0) }))
    }

    func publish(routes claims: RouteClaims?, of client: String) {
        self.post(.publish(RegistryKey(.routes, client), claims.map { .routes($0) }))
    }

    func publish(server record: ServerRecord) { self.post(.publish(RegistryKey(.server, self.name), .server(record))) }

    // MARK: Stale sessions

    /// Asks a server to check whether its session with this client still answers.
    func challenge(_ owner: Owner, of client: String) {
        self.post(.staleSession(client: client, instance: owner.record.instance, owner: owner.server))
    }

    /// A client has connected here: sessions of other instances of the same installation may be stale.
    func challengeOtherInstances(of client: String, installation: WireID, instance: WireID) {
        for (server, record) in self.state.withLock({ $0.owners[client] ?? [:] }).sorted(by: { $0.key < $1.key })
        where record.installation == installation && record.instance != instance {
            self.challenge(Owner(server: server, record: record), of: client)
        }
    }

    /// Repeats the challenges that are still due, because one can be lost with its link. To be called periodically.
    func repeatChallenges() {
        let stale = self.state.withLock { state in
            let stale = state.unchecked.flatMap { client -> [(String, Owner)] in
                guard let own = state.own[client], let owners = state.owners[client] else { return [] }
                return owners.filter { $0.value.isSuperseded(by: own) }.map { (client, Owner(server: $0, record: $1)) }
            }
            state.unchecked = Set(stale.map(\.0))
            return stale
        }
        for (client, owner) in stale { self.challenge(owner, of: client) }
    }

    /// A relayed stream was refused by `server`: it does not hold the client, although the registry says so.
    func markStale(_ client: String, at server: ServerName) {
        self.state.withLock { state in
            guard let record = state.owners[client]?[server] else { return }
            state.stale[client, default: [:]][server] = record
        }
    }

    /// Trusts the registration again. A server also refuses streams while the client's link is briefly down, and the registration
    /// does not change when the link returns.
    func clearStale(_ client: String, at server: ServerName) {
        self.state.withLock { state in
            state.stale[client]?[server] = nil
            state.stale.removeIfEmpty(client)
        }
    }

    // MARK: Cluster updates

    /// Called on the control plane's event loop.
    func apply(_ update: ClusterUpdate) {
        switch update {
        case .entryChanged(let owner, let key, let record): self.entryChanged(owner, key, record)
        case .portsChanged(let ports):
            self.changePorts { table in
                table.assign(ports)
                table.dropSettledCarriedPorts(time: WallClock.milliseconds)
            }
        case .unbind(let port, let token): self.changePorts { $0.unassign(ListenPort(port), token: token) }
        case .memberChanged(let member): self.set(member.name, member)
        case .memberForgotten(let name): self.set(name, nil)
        case .leadershipChanged(let leadership):
            self.state.withLock { state in
                state.leadership = leadership
                state.elections.note(term: leadership.term, now: .now)
            }
            self.changes.send(.servers)
        case .answered(let id, let outcome): self.state.withLock { $0.requests.removeValue(forKey: id) }?(outcome)
        case .send, .challenge, .spread, .recordsChanged, .committed, .awaitsSettings, .secretRejected, .otherTimeline,
            .timelineChanged, .removed:
            break
        }
    }

    private func set(_ name: ServerName, _ member: MemberView?) {
        self.state.withLock { state in
            state.members[name] = member
            if member == nil { state.advertised[name] = nil }
        }
        self.changes.send(.servers)
    }

    private func entryChanged(_ owner: ServerName, _ key: RegistryKey, _ record: RegistryRecord?) {
        switch (key.kind, record) {
        case (.client, .client(let client)?): self.set(owner, key.name, client)
        case (.client, _): self.set(owner, key.name, nil)
        case (.service, .service(let service)?): self.state.withLock { $0.services[key.name, default: [:]][owner] = service }
        case (.service, _): self.state.withLock { $0.services[key.name]?[owner] = nil }
        case (.routes, .routes(let claims)?): self.changes.send(.routes(claims, client: key.name, server: owner))
        case (.routes, _): self.changes.send(.routes(nil, client: key.name, server: owner))
        case (.reservations, .reservations(let reservations)?): self.merge(reservations, of: key.name)
        // Reservations outlive the server that published them.
        case (.reservations, _): break
        case (.server, let record):
            self.state.withLock { state in
                if case .server(let server)? = record { state.servers[owner] = server } else { state.servers[owner] = nil }
                if let server = state.servers[owner] { state.advertised[owner] = server.clientAddresses }
            }
            self.changes.send(.servers)
        }
    }

    private func set(_ owner: ServerName, _ client: String, _ record: ClientRecord?) {
        let own: ClientRecord? = self.state.withLock { state in
            state.owners[client, default: [:]][owner] = record
            state.owners.removeIfEmpty(client)
            state.stale[client]?[owner] = nil
            state.stale.removeIfEmpty(client)
            state.unchecked.insert(client)
            return state.own[client]
        }
        // The older of two instances of a worker may have died silently. This server had not seen that registration when the
        // newer instance connected, so it is challenged now.
        if let own, let record, record.isSuperseded(by: own) {
            self.challenge(Owner(server: owner, record: record), of: client)
        }
        self.setPorts(of: client, at: owner, record)
        self.changes.send(.client(client))
    }

    private func setPorts(of client: String, at server: ServerName, _ record: ClientRecord?) {
        let source = PortTable.Source(server: server, client: client)
        self.changePorts { $0.set(source, record, now: BootClock.now, time: WallClock.milliseconds) }
    }

    private func changePorts<Value: Sendable>(_ body: (inout PortTable) -> Value) -> Value {
        let (value, changed, hasReserved) = self.state.withLock { state in
            let value = body(&state.ports)
            let reservations = state.ports.takeChangedReservations()
            // Posted under the lock, so that an older record cannot overtake a newer one. Posting only queues.
            for (client, record) in reservations {
                self.post(.publish(RegistryKey(.reservations, client), record.map { .reservations($0) }))
            }
            return (value, state.ports.takeChanged(), !reservations.isEmpty)
        }
        if !changed.isEmpty { self.changes.send(.ports(changed)) }
        if hasReserved { self.changes.send(.reservations) }
        return value
    }
}

extension ClientRecord {
    /// The same worker with another instance and an older session.
    fileprivate func isSuperseded(by own: ClientRecord) -> Bool {
        self.installation == own.installation && self.instance != own.instance && self.since < own.since
    }
}
