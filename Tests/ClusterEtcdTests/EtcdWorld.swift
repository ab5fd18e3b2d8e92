import ClusterAPI
import NIOCore
import Support
import Testing
import TunnelWire

@testable import ClusterCore
@testable import ClusterEtcd

/// Servers and an `EtcdModel` on a clock that advances in ticks. Messages, disk writes and etcd's answers take a tick each, so a
/// crash can fall between any two steps. It checks throughout that leaders never overlap and that their terms only rise.
struct EtcdWorld {
    struct Server {
        var engine: EngineKind
        var prefix = "/gotunnel/"
        var reachesEtcd = true
        var node: ClusterNode?
        var session: EtcdSession?
        var disk: StoredState?
        var starts: UInt64 = 0
        var inbox: [ClusterEvent] = []
        var unstored: (state: StoredState, ticket: UInt64)?
        var call: EtcdCall?
        var watched: Int64?
        var view = EtcdView()
        var ports: [MappedPort] = []
        var records = Records()
    }

    static let tick = Duration.milliseconds(25)

    let names: [ServerName]
    var servers: [ServerName: Server] = [:]
    var prefixes: [String: EtcdModel] = [:]
    var rng: SeededGenerator
    private(set) var now = Instant(nanoseconds: 0)
    private(set) var answers: [UInt64: RequestOutcome] = [:]
    private(set) var lastTerm: UInt64 = 0
    private var links: Set<[ServerName]> = []
    private var lastID: UInt64 = 0

    /// Returns once the cluster has had time to elect a leader.
    init(
        _ engine: EngineKind, names: [ServerName] = ["a", "b", "c"], seed: UInt64 = 1, prepare: (inout Self) -> Void = { _ in }
    ) {
        self.names = names
        self.rng = SeededGenerator(seed: seed)
        for name in names { self.servers[name] = Server(engine: engine) }
        prepare(&self)
        for name in names { self.start(name) }
        self.run(.seconds(3))
    }

    // MARK: Reading

    var etcd: EtcdModel {
        get { self.prefixes["/gotunnel/", default: EtcdModel()] }
        set { self.prefixes["/gotunnel/"] = newValue }
    }

    var running: [ServerName] { self.names.filter { self.servers[$0]?.node != nil } }
    var leaders: [ServerName] { self.names.filter { self.servers[$0]?.node?.isLeading == true } }
    var engines: [EngineKind] { self.names.compactMap { self.servers[$0]?.node?.engine } }

    /// The leader first.
    func roles() throws -> (leader: ServerName, followers: [ServerName]) {
        let leader = try #require(self.leaders.first)
        return (leader, self.names.filter { $0 != leader })
    }

    func waiting(at name: ServerName) -> String { self.servers[name]?.node?.waiting ?? "" }

    func clients(at name: ServerName) -> [String] { self.servers[name]?.ports.map(\.client) ?? [] }

    // MARK: Requests

    @discardableResult
    mutating func post(_ command: ClusterCommand, at name: ServerName) -> UInt64 {
        self.lastID += 1
        self.feed(.administer(id: self.lastID, command), to: name)
        return self.lastID
    }

    @discardableResult
    mutating func post(portFor client: String, at name: ServerName) -> UInt64 {
        self.lastID += 1
        let request = PortRequest(client: client, installation: WireID(high: 9, low: 9), exposure: "web")
        self.feed(.request(id: self.lastID, request), to: name)
        return self.lastID
    }

    mutating func administer(_ command: ClusterCommand, at name: ServerName) -> RequestOutcome? {
        self.outcome(of: self.post(command, at: name))
    }

    mutating func assign(_ client: String, at name: ServerName) throws -> MappedPort {
        let outcome = self.outcome(of: self.post(portFor: client, at: name))
        let port: MappedPort? = if case .assigned(let port) = outcome { port } else { nil }
        return try #require(port, "\(self.waiting(at: name))")
    }

    /// Runs until the request is answered, for as long as a server waits.
    mutating func outcome(of id: UInt64) -> RequestOutcome? {
        let end = self.now + .seconds(15)
        while self.answers[id] == nil, self.now < end { self.run(Self.tick) }
        return self.answers[id]
    }

    // MARK: Faults

    mutating func start(_ name: ServerName) {
        guard var server = self.servers[name], server.node == nil else { return }
        server.starts += 1
        self.servers[name] = server
        let (own, timeout) = (self.identity(name), Duration.milliseconds(500))
        let configuration = ClusterConfiguration(
            name: name, id: own.id, instance: own.instance, addresses: [Self.address(name)], peers: self.names.map(Self.address),
            electionTimeout: timeout, ports: [20_000...20_999], engine: server.engine)
        server.node = ClusterNode(configuration: configuration, stored: server.disk, now: self.now, rng: &self.rng)
        server.session = EtcdSession(name: name, endpoints: ["one", "two"], timing: EtcdTiming(electionTimeout: timeout))
        self.servers[name] = server
        self.feed(.etcd(EtcdView()), to: name)
        self.connect(name)
    }

    /// Loses whatever was not on disk yet.
    mutating func crash(_ name: ServerName) {
        guard let old = self.servers[name] else { return }
        self.servers[name] = Server(
            engine: old.engine, prefix: old.prefix, reachesEtcd: old.reachesEtcd, disk: old.disk, starts: old.starts)
        self.disconnect(name, .broken)
    }

    mutating func configure(_ engine: EngineKind) {
        for name in self.names {
            self.servers[name]?.engine = engine
            self.feed(.configuredEngine(engine), to: name)
        }
    }

    mutating func connect(_ name: ServerName) {
        for peer in self.running where peer != name && self.links.insert([name, peer].sorted()).inserted {
            self.feed(.linked(self.identity(peer)), to: name)
            self.feed(.linked(self.identity(name)), to: peer)
        }
    }

    mutating func disconnect(_ name: ServerName, _ ending: LinkEnding = .silent) {
        for peer in self.names where self.links.remove([name, peer].sorted()) != nil {
            self.feed(.unlinked(peer, ending), to: name)
            self.feed(.unlinked(name, ending), to: peer)
        }
    }

    /// etcd stops for longer than a lease, and comes back with the snapshot's contents.
    mutating func restore(_ snapshot: EtcdModel) {
        for name in self.names { self.servers[name]?.reachesEtcd = false }
        self.run(.seconds(3))
        self.etcd.restore(snapshot)
        for name in self.names { self.servers[name]?.reachesEtcd = true }
    }

    private static func address(_ name: ServerName) -> PeerAddress { PeerAddress(host: "\(name).test", port: 17_000) }

    private func identity(_ name: ServerName) -> PeerIdentity {
        let number = UInt64(name.utf8.first ?? 0)
        let instance = WireID(high: number, low: self.servers[name]?.starts ?? 0)
        return PeerIdentity(name: name, id: WireID(high: 0, low: number), instance: instance)
    }

    // MARK: Time

    mutating func run(_ span: Duration) {
        let end = self.now + span
        while self.now < end {
            self.now = self.now + Self.tick
            for prefix in self.prefixes.keys { self.prefixes[prefix]?.expireLeases(now: self.now) }
            // Timers first: a lease ends at its time, whichever server happens to run next.
            for name in self.running where self.servers[name]?.node?.deadline.map({ $0 <= self.now }) == true {
                self.feed(.timer, to: name)
            }
            for name in self.running { self.step(name) }
        }
    }

    private mutating func step(_ name: ServerName) {
        guard let server = self.servers[name] else { return }
        self.servers[name]?.inbox = []
        if let (state, ticket) = server.unstored {
            self.servers[name]?.disk = state
            self.servers[name]?.unstored = nil
            self.feed(.stored(ticket: ticket), to: name)
        }
        for event in server.inbox { self.feed(event, to: name) }
        self.stepSession(name)
    }

    private mutating func stepSession(_ name: ServerName) {
        guard var server = self.servers[name], var session = server.session else { return }
        if let call = server.call {
            let reply = server.reachesEtcd ? self.prefixes[server.prefix, default: EtcdModel()].perform(call, now: self.now) : nil
            if let reply { session.received(reply, now: self.now) } else { session.failed("connection refused", now: self.now) }
        }
        server.watched = session.watchedRevision.map { server.watched ?? $0 }
        if let revision = server.watched, server.reachesEtcd, let etcd = self.prefixes[server.prefix] {
            session.watched(etcd.changes(after: revision), now: self.now)
            server.watched = max(revision, etcd.revision)
        }
        let isChanged = session.view != server.view
        (server.session, server.view) = (session, session.view)
        self.servers[name] = server
        if isChanged { self.feed(.etcd(server.view), to: name) }
        let now = self.now
        let call = self.servers[name]?.session?.nextCall(now: now)
        self.servers[name]?.call = call
    }

    mutating func feed(_ event: ClusterEvent, to name: ServerName) {
        guard var node = self.servers[name]?.node else { return }
        let wasLeading = node.isLeading && node.assignments.isServing
        let actions = node.on(event, now: self.now, rng: &self.rng)
        self.servers[name]?.node = node
        for action in actions { self.perform(action, of: name) }
        guard !wasLeading, node.isLeading, node.assignments.isServing else { return }
        let (leaders, lastTerm) = (self.leaders, self.lastTerm)
        #expect(node.term > lastTerm, "the term of \(name) goes back")
        // Two of Raft's leaders may overlap for a message's delay, when a link breaks.
        if self.engines.contains(.etcd) { #expect(leaders == [name]) }
        self.lastTerm = node.term
    }

    private mutating func perform(_ action: ClusterAction, of name: ServerName) {
        switch action {
        case .send(let message, let peer):
            guard self.links.contains([name, peer].sorted()) else { return }
            var buffer = ByteBuffer()
            message.write(into: &buffer)
            #expect(throws: Never.self) {
                self.servers[peer]?.inbox.append(.received(try ClusterMessage(reading: &buffer), from: name))
            }
        case .store(let state, let ticket):
            #expect((try? StoredState(decoding: state.encoded(), hasRecords: state.state.records != nil)) == state)
            self.servers[name]?.unstored = (state, ticket)
        case .etcd(let goal): self.servers[name]?.session?.pursue(goal)
        case .answered(let id, let outcome): self.answers[id] = outcome
        case .portsChanged(let ports): self.servers[name]?.ports = ports
        case .recordsChanged(let changes): for (key, value) in changes { self.servers[name]?.records[key] = value }
        case .unbind(let port, let token): self.servers[name]?.inbox.append(.unbound(port, token: token))
        case .dial, .memberChanged, .memberForgotten, .entryChanged, .leadershipChanged, .challenge, .spread, .caughtUp:
            break
        }
    }
}

extension ClusterCommand {
    static func create(_ keys: some Sequence<String>) -> ClusterCommand {
        .write(keys.map { RecordWrite(key: $0, expected: nil, value: [1]) })
    }
}

extension RequestOutcome {
    var refusal: String {
        if case .refused(let reason) = self { reason } else { "" }
    }
}
