import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

/// An election or assignments message in flight.
struct Envelope {
    var from: ServerName
    var to: ServerName
    var message: ClusterMessage
    /// The incarnations of both ends when it was sent; it is dropped if either restarts.
    var incarnations: [Int]
}

/// A few servers, their disks and the messages between them. Nothing happens by itself: the driver decides which message arrives,
/// which disk finishes a write and whose clock advances. Membership is exchanged at once, because it is not under test here.
struct AgreementWorld {
    struct Place {
        /// The number of disks it has had, which also serves as its id.
        var disks: UInt64 = 1
        var incarnations = 0
        var node: ClusterNode?
        var clock = Instant(nanoseconds: 0)
        var disk: StoredState?
        /// Not on disk yet, oldest first.
        var unstored: [(ticket: UInt64, state: StoredState)] = []
        var leadership: Leadership?
        /// The grants that it listens for.
        var listening: [UInt16: MappedPort] = [:]
        /// Ports that it was asked to unbind and has not unbound yet.
        var leaving: [(port: UInt16, token: Ballot)] = []
        var answers: [UInt64: RequestOutcome] = [:]
        /// The records that it has reported.
        var records = Records()
    }

    private(set) var names: [ServerName] = []
    var places: [ServerName: Place] = [:]
    var envelopes: [Envelope] = []
    /// Pairs of servers with a link.
    private(set) var links: Set<[ServerName]> = []
    /// The actions since the log was last taken, in script notation.
    var log: [String] = []
    /// The actions since the last call, for checkers; recorded only when no log is kept.
    var seen: [(name: ServerName, action: ClusterAction)] = []
    var rng: SeededGenerator
    var retention = Duration.seconds(24 * 3_600)
    var ports: [ClosedRange<UInt16>] = [20_000...20_002]
    let mutant: ClusterMutant?
    let keepsLog: Bool
    private var bootstrapPeers: [ServerName] = []
    private var instant: [(from: ServerName, to: ServerName, message: ClusterMessage)] = []
    private var isDelivering = false

    init(seed: UInt64 = 1, mutant: ClusterMutant? = nil, keepsLog: Bool = true) {
        self.rng = SeededGenerator(seed: seed)
        self.mutant = mutant
        self.keepsLog = keepsLog
    }

    func node(_ name: ServerName) -> ClusterNode? { self.places[name]?.node }

    func isUp(_ name: ServerName) -> Bool { self.places[name]?.node != nil }

    func isLinked(_ one: ServerName, _ other: ServerName) -> Bool { self.links.contains([one, other].sorted()) }

    func voter(_ name: ServerName) -> Voter { Voter(name: name, id: self.identity(name).id) }

    private func identity(_ name: ServerName) -> PeerIdentity {
        let place = self.places[name] ?? Place()
        let number = UInt64(name.utf8.first ?? 0)
        return PeerIdentity(
            name: name, id: WireID(high: number, low: place.disks),
            instance: WireID(high: number, low: UInt64(place.incarnations)))
    }

    private func address(_ name: ServerName) -> PeerAddress { PeerAddress(host: "\(name).example", port: 17_000) }

    // MARK: Starting and stopping

    /// - Parameter bootstrapPeers: the peers in every server's configuration.
    mutating func add(_ name: ServerName, bootstrapPeers: [ServerName]) {
        self.bootstrapPeers = bootstrapPeers
        self.names = (self.names + [name]).sorted()
        self.places[name] = Place()
    }

    mutating func start(_ name: ServerName) {
        guard self.places[name]?.node == nil else { return }
        self.places[name]?.incarnations += 1
        let own = self.identity(name)
        var membership = MembershipConfiguration()
        membership.probeInterval = .seconds(1_000_000)
        membership.syncInterval = .seconds(1_000_000)
        var registry = RegistryConfiguration()
        registry.exchangeInterval = .seconds(1_000_000)
        let configuration = ClusterConfiguration(
            name: name, id: own.id, instance: own.instance, addresses: [self.address(name)],
            peers: self.bootstrapPeers.map(self.address), ports: self.ports, portRetention: self.retention, registry: registry,
            membership: membership, mutation: Mutation(self.mutant))
        guard let place = self.places[name] else { return }
        self.places[name]?.node = ClusterNode(
            configuration: configuration, stored: place.disk, now: place.clock, rng: &self.rng)
        self.apply(.timer, to: name)
        self.store(name)
        for other in self.names where other != name && self.isUp(other) { self.link(name, other) }
    }

    /// Stops a server silently; what was not on disk is lost.
    mutating func crash(_ name: ServerName) {
        self.places[name]?.node = nil
        self.places[name]?.unstored = []
        self.places[name]?.leadership = nil
        self.places[name]?.listening = [:]
        self.places[name]?.leaving = []
        self.places[name]?.answers = [:]
        self.places[name]?.records = [:]
    }

    /// Erases a server's disk, and with it its id.
    mutating func wipe(_ name: ServerName) {
        self.places[name]?.disk = nil
        self.places[name]?.disks += 1
    }

    /// Links two servers, silently replacing any existing link.
    mutating func link(_ one: ServerName, _ other: ServerName) {
        self.unlink(one, other, .silent)
        guard self.isUp(one), self.isUp(other) else { return }
        self.links.insert([one, other].sorted())
        // Nothing is delivered until both ends know of the link.
        self.isDelivering = true
        self.apply(.linked(self.identity(other)), to: one)
        self.apply(.linked(self.identity(one)), to: other)
        self.isDelivering = false
        self.deliverInstant()
    }

    /// Removes a link and the messages in flight on it.
    mutating func unlink(_ one: ServerName, _ other: ServerName, _ ending: LinkEnding) {
        guard self.links.remove([one, other].sorted()) != nil else { return }
        self.envelopes.removeAll { ($0.from == one && $0.to == other) || ($0.from == other && $0.to == one) }
        if self.isUp(one) { self.apply(.unlinked(other, ending), to: one) }
        if self.isUp(other) { self.apply(.unlinked(one, ending), to: other) }
    }

    // MARK: Messages, disks, clocks

    mutating func deliver(_ envelope: Envelope) {
        guard self.canDeliver(envelope) else { return }
        self.apply(.received(envelope.message, from: envelope.from), to: envelope.to)
    }

    /// Its link is up, and both ends are the same processes as when it was sent.
    func canDeliver(_ envelope: Envelope) -> Bool {
        self.isLinked(envelope.from, envelope.to) && envelope.incarnations == self.incarnations(envelope.from, envelope.to)
    }

    private func incarnations(_ one: ServerName, _ other: ServerName) -> [Int] {
        [one, other].map { self.places[$0]?.incarnations ?? 0 }
    }

    /// Completes all pending disk writes, or only the oldest `count`.
    mutating func store(_ name: ServerName, count: Int = .max) {
        guard let place = self.places[name], place.node != nil else { return }
        let done = place.unstored.prefix(count)
        guard let last = done.last else { return }
        self.places[name]?.disk = last.state
        self.places[name]?.unstored.removeFirst(done.count)
        self.apply(.stored(ticket: last.ticket), to: name)
    }

    /// Advances a server's clock, firing the timers that become due.
    mutating func advance(_ name: ServerName, by span: Duration) {
        guard let start = self.places[name]?.clock else { return }
        let end = start + span
        while let due = self.node(name)?.deadline, due <= end {
            self.set(name, clock: due)
            self.apply(.timer, to: name)
        }
        self.places[name]?.clock = end
    }

    /// Advances a server's clock while its process is paused.
    mutating func sleep(_ name: ServerName, for span: Duration) {
        guard let start = self.places[name]?.clock else { return }
        self.set(name, clock: start + span)
        self.apply(.timer, to: name)
    }

    /// Clocks never go back.
    private mutating func set(_ name: ServerName, clock: Instant) {
        guard let before = self.places[name]?.clock, before < clock else { return }
        self.places[name]?.clock = clock
    }

    /// Advances a server's clock to its next election deadline.
    mutating func timeout(_ name: ServerName) {
        guard let due = self.node(name)?.election.deadline else { return }
        self.set(name, clock: due)
        self.apply(.timer, to: name)
    }

    /// Delivers all messages in order, with disks that write at once, until nothing is left to do. Returns the delivered
    /// messages.
    @discardableResult
    mutating func settle(rounds: Int = 1_000) -> [Envelope] {
        var delivered: [Envelope] = []
        for _ in 0..<rounds {
            if let name = self.names.first(where: { self.places[$0]?.unstored.isEmpty == false && self.isUp($0) }) {
                self.store(name)
            } else if let envelope = self.envelopes.first {
                self.envelopes.removeFirst()
                self.deliver(envelope)
                delivered.append(envelope)
            } else {
                break
            }
        }
        return delivered
    }

    // MARK: Events

    mutating func apply(_ event: ClusterEvent, to name: ServerName) {
        guard var node = self.places[name]?.node, let now = self.places[name]?.clock else { return }
        // Moves the node out while mutating it, to avoid a copy.
        self.places[name]?.node = nil
        let actions = node.on(event, now: now, rng: &self.rng)
        self.places[name]?.node = node
        var sent: [(text: String, to: [ServerName])] = []
        for action in actions { self.perform(action, of: name, &sent) }
        if !self.keepsLog { self.seen += actions.map { (name, $0) } }
        for (text, receivers) in sent { self.log += Self.inWords(text, from: name, to: receivers) }
        self.deliverInstant()
    }

    /// `A→BC text`, or `A→B text, twice` for two equal messages.
    private static func inWords(_ text: String, from name: ServerName, to receivers: [ServerName]) -> [String] {
        let counts = Dictionary(receivers.map { ($0, 1) }, uniquingKeysWith: +)
        return Set(counts.values).sorted().map { count in
            let names = counts.filter { $0.value == count }.keys.sorted().joined()
            return "\(name)→\(names) \(text)" + (count == 1 ? "" : count == 2 ? ", twice" : ", \(count) times")
        }
    }

    private mutating func perform(_ action: ClusterAction, of name: ServerName, _ sent: inout [(text: String, to: [ServerName])])
    {
        switch action {
        case .send(let message, let receiver): self.post(message, from: name, to: receiver, &sent)
        case .store(let state, let ticket):
            self.places[name]?.unstored.append((ticket, state))
            if self.keepsLog { self.log.append("\(name) writes \(state.inWords)") }
        case .leadershipChanged(let leadership):
            if self.keepsLog { self.tell(leadership, name) }
            self.places[name]?.leadership = leadership
        case .portsChanged(let ports): self.listen(ports, name)
        case .unbind(let port, let token):
            self.places[name]?.leaving.append((port, token))
            if self.keepsLog { self.log.append("\(name) is to leave \(port) #\(token.inWords)") }
        case .answered(let id, let outcome):
            self.places[name]?.answers[id] = outcome
            if self.keepsLog { self.log.append("\(name) answered \(id): \(outcome.inWords)") }
        case .recordsChanged(let changes): for (key, value) in changes { self.places[name]?.records[key] = value }
        case .dial, .memberChanged, .memberForgotten, .entryChanged, .challenge, .spread, .etcd, .caughtUp: break
        }
    }

    private mutating func post(
        _ message: ClusterMessage, from name: ServerName, to receiver: ServerName,
        _ sent: inout [(text: String, to: [ServerName])]
    ) {
        switch message {
        case .membership, .registry: self.instant.append((name, receiver, message))
        case .duty, .engine: break
        case .election, .assignments:
            self.envelopes.append(
                Envelope(from: name, to: receiver, message: message, incarnations: self.incarnations(name, receiver)))
            guard self.keepsLog else { return }
            if let last = sent.indices.last, sent[last].text == message.inWords {
                sent[last].to.append(receiver)
            } else {
                sent.append((message.inWords, [receiver]))
            }
        }
    }

    private mutating func deliverInstant() {
        guard !self.isDelivering else { return }
        self.isDelivering = true
        while !self.instant.isEmpty {
            let next = self.instant.removeFirst()
            if self.isLinked(next.from, next.to) { self.apply(.received(next.message, from: next.from), to: next.to) }
        }
        self.isDelivering = false
    }

    private mutating func tell(_ now: Leadership, _ name: ServerName) {
        let before = self.places[name]?.leadership
        guard before != nil || now.term > 0 else { return }
        var words = "\(name) is \(now.role.rawValue)"
        if let leader = now.leader, now.role != .leader { words += " of \(leader)" }
        words += " in term \(now.term)"
        if now.isServing { words += ", serving" }
        if before?.voters != now.voters, now.voters.epoch > 0 { words += ", voters \(now.voters.inWords)" }
        self.log.append(words)
    }

    /// An existing listener stays until it is asked to unbind, and is replaced only by a higher token.
    private mutating func listen(_ ports: [MappedPort], _ name: ServerName) {
        let before = self.places[name]?.listening ?? [:]
        var after = before.filter { port, mapped in
            self.places[name]?.leaving.contains { $0.port == port && $0.token == mapped.token } ?? false
        }
        for mapped in ports where (before[mapped.port]?.token ?? .zero) <= mapped.token { after[mapped.port] = mapped }
        self.places[name]?.listening = after
        guard self.keepsLog, before != after else { return }
        let list = after.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value.client) #\($0.value.token.inWords)" }
        self.log.append("\(name) listens on \(list.isEmpty ? "nothing" : list.joined(separator: ", "))")
    }

    /// Closes the listeners that it was asked to close.
    mutating func unbind(_ name: ServerName) {
        let leaving = self.places[name]?.leaving ?? []
        self.places[name]?.leaving = []
        for (port, token) in leaving {
            if self.places[name]?.listening[port]?.token == token { self.places[name]?.listening[port] = nil }
            self.apply(.unbound(port, token: token), to: name)
        }
    }
}
