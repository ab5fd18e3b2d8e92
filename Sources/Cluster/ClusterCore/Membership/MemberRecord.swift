import ClusterAPI
import Support
import TunnelWire

/// The state of one member: the highest of all updates about it.
///
/// Updates are totally ordered and a merge takes the higher one, so their order and repetition do not matter.
struct MemberRecord: Equatable, Sendable {
    var name: ServerName
    var incarnation: Incarnation
    var state: MemberView.State
    /// While it is suspect, the servers that got no answer from it: sorted, at most `Limits.suspecters`.
    var suspecters: [ServerName] = []
    /// Dead or left: when it is forgotten. Restarting: when it has to be back.
    var until: Instant?
    var addresses: [PeerAddress]
    var id: WireID
    var instance: WireID
    // Local state, not merged.

    /// When this server last sent the member its own record.
    var toldAt: Instant?
    /// When this server last received a message from the member.
    var heardAt: Instant?

    /// A live member.
    init(name: ServerName, addresses: [PeerAddress], id: WireID, instance: WireID, incarnation: Incarnation) {
        self.name = name
        self.incarnation = incarnation
        self.state = .alive
        self.addresses = Array(addresses.prefix(Limits.peerAddresses))
        self.id = id
        self.instance = instance
    }

    init(_ update: MemberUpdate, configuration: MembershipConfiguration, now: Instant) {
        self.init(
            name: update.name, addresses: update.addresses, id: update.id, instance: update.instance,
            incarnation: update.incarnation)
        let wait = { (span: UInt32, limit: Duration) in now + min(.milliseconds(Int64(span)), limit) }
        switch update.status {
        case .alive: self.state = .alive
        case .suspect(let names):
            self.state = .suspect
            self.suspecters = Self.bounded(names)
        case .dead(let span):
            self.state = .dead
            self.until = wait(span, configuration.memory)
        case .left(let span):
            self.state = .left
            self.until = wait(span, configuration.memory)
        case .restarting(let span):
            self.state = .restarting
            self.until = wait(span, configuration.restartLimit)
        }
    }

    /// The record as it is gossiped at `now`.
    func update(now: Instant) -> MemberUpdate {
        let span = UInt32(clamping: self.until.map { max(0, ($0 - now).wholeMilliseconds) } ?? 0)
        let status: MemberUpdate.Status =
            switch self.state {
            case .alive: .alive
            case .suspect: .suspect(by: self.suspecters)
            case .dead: .dead(forgetIn: span)
            case .left: .left(forgetIn: span)
            case .restarting: .restarting(within: span)
            }
        return MemberUpdate(
            name: self.name, incarnation: self.incarnation, status: status, addresses: self.addresses, id: self.id,
            instance: self.instance)
    }

    var view: MemberView {
        MemberView(name: self.name, state: self.state, incarnation: self.incarnation, addresses: self.addresses, id: self.id)
    }

    /// Whether the member is dead or has left. Only a later incarnation brings it back.
    var isGone: Bool { self.state == .dead || self.state == .left }

    /// Whether the member has announced a restart whose deadline has not passed.
    func isRestartPending(now: Instant) -> Bool {
        guard self.state == .restarting, let until = self.until else { return false }
        return now < until
    }

    /// Adopts a higher record, or combines an equal one. Returns whether there is a change to gossip.
    mutating func merge(_ other: MemberRecord) -> Bool {
        switch Self.order(self, other) {
        case .orderedBefore:
            let toldAt = self.toldAt
            let heardAt = self.heardAt
            self = other
            self.toldAt = toldAt
            self.heardAt = heardAt
            return true
        case .equal:
            // The earlier expiry wins, or a dead member would never be forgotten by all servers.
            self.until = Instant.earlier(self.until, other.until)
            return self.suspect(by: other.suspecters)
        case .orderedAfter:
            return false
        }
    }

    /// Adds suspecters. Returns whether that changed the record.
    mutating func suspect(by names: [ServerName]) -> Bool {
        let joined = Self.bounded(self.suspecters + names)
        guard joined != self.suspecters else { return false }
        self.suspecters = joined
        return true
    }

    private static func bounded(_ names: [ServerName]) -> [ServerName] { Array(Set(names).sorted().prefix(Limits.suspecters)) }
}

extension MemberRecord {
    enum Order { case orderedBefore, equal, orderedAfter }

    /// A later generation overrides everything. Within one, `left` is final, then the higher counter wins, then the worse state.
    /// Two processes with the same generation are ordered arbitrarily but consistently, until the live one raises its generation.
    static func order(_ left: MemberRecord, _ right: MemberRecord) -> Order {
        let keys = zip(left.weights, right.weights)
        for (one, other) in keys where one != other { return one < other ? .orderedBefore : .orderedAfter }
        guard left.addresses != right.addresses else { return .equal }
        let texts = (left.addressText, right.addressText)
        return texts.0 == texts.1 ? .equal : texts.0 < texts.1 ? .orderedBefore : .orderedAfter
    }

    private var weights: [UInt64] {
        [
            self.incarnation.generation, self.state == .left ? 1 : 0, self.incarnation.counter, Self.severity(self.state),
            self.instance.high, self.instance.low, self.id.high, self.id.low,
        ]
    }

    private var addressText: String { self.addresses.map { "\($0.host) \($0.port)" }.joined(separator: ",") }

    static func severity(_ state: MemberView.State) -> UInt64 {
        switch state {
        case .alive: 0
        case .restarting: 1
        case .suspect: 2
        case .dead: 3
        case .left: 4
        }
    }
}
