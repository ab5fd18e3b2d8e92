import AdminModel
import Netlink

/// Follows a probe's packets through one machine, by the kernel's trace events. Sans-IO.
struct Journey {
    /// A rule of nftables or iptables-nft, or without a handle a chain's policy.
    struct Rule: Equatable, Sendable {
        var chain: TraceEvent.Chain
        var handle: UInt64?
    }

    /// Where a packet was last seen.
    struct Position: Equatable, Sendable {
        var label: TraceRules.Label
        var packet: TraceEvent.Packet
        /// Nil in the hook `ingress`.
        var checkpoint: Checkpoint?
        /// The rule that has handed it to a program or another interface since.
        var takenBy: Rule?
    }

    enum Fate: Equatable, Sendable {
        case dropped(by: Rule)
        case taken(by: Rule)
        /// So many packets of the probe have entered that table of iptables-legacy, and have not come out.
        case lost(in: Checkpoint.LegacyTableName, Ruleset.Chain.Hook, packets: Int, bytes: Int)
        /// Routing comes between two hooks.
        case unrouted
        /// Something that is neither nftables nor iptables has kept it in that hook.
        case vanished(in: Ruleset.Chain.Hook)
        /// The packet has left the machine, or was delivered to it.
        case passed
    }

    private let table: String
    /// The headers in the latest event that had any, by the packet's id.
    private var headers: [UInt32: TraceEvent.Packet] = [:]
    /// The packets that have matched at the start of a hook. That checkpoint's name comes only with its last event.
    private var labels: [UInt32: TraceRules.Label] = [:]
    private var positions: [UInt32: Position] = [:]
    /// For each leg, the position of the latest event. Ids do not serve here, because a packet gets another one when an overlay
    /// wraps or unwraps it. Repetitions of a packet fare alike, so the latest stands for all.
    private var latest: [TraceReport.Leg: Position] = [:]
    private var drops: [TraceReport.Leg: (Position, Fate)] = [:]
    /// The packets that stayed in a table of iptables-legacy, and whose ids later ones have taken.
    private var replaced: [Position] = []

    init(table: String) { self.table = table }

    mutating func add(_ event: TraceEvent) {
        if let packet = event.packet { self.headers[event.id] = packet }
        guard event.chain.table == self.table else { return self.addForeign(event) }
        if case .goto(let name) = event.verdict { self.labels[event.id] = TraceRules.Label.all.first { $0.name == name } }
        guard event.verdict == .accept else { return }
        let checkpoint: Checkpoint? = Checkpoint.byName[event.chain.name]
        let isStart: Bool = checkpoint?.isStart ?? true
        let label: TraceRules.Label? = isStart ? self.labels.removeValue(forKey: event.id) : self.positions[event.id]?.label
        guard let label, let packet = self.headers[event.id] else {
            // This packet is not the probe, although an earlier one with its id may have been.
            self.positions[event.id] = nil
            return
        }
        let position = Position(label: label, packet: packet, checkpoint: checkpoint)
        if let earlier = self.positions[event.id], case .before(let table, let hook)? = earlier.checkpoint,
            position.checkpoint != .after(table, hook)
        {
            self.replaced.append(earlier)
        }
        self.positions[event.id] = position
        self.latest[label.leg] = position
    }

    /// Other programs may trace packets too, which have no position.
    private mutating func addForeign(_ event: TraceEvent) {
        guard var position = self.positions[event.id], event.verdict == .drop || event.verdict == .taken else { return }
        let rule = Rule(chain: event.chain, handle: event.ruleHandle)
        position.packet = self.headers[event.id] ?? position.packet
        position.takenBy = rule
        self.positions[event.id] = event.verdict == .drop ? nil : position
        self.latest[position.label.leg] = position
        if event.verdict == .drop, self.drops[position.label.leg] == nil {
            self.drops[position.label.leg] = (position, .dropped(by: rule))
        }
    }

    /// Nil if no packet of that leg was seen. One that was stopped counts, even if others have passed.
    func end(of leg: TraceReport.Leg) -> (position: Position, fate: Fate)? {
        if let drop = self.drops[leg] { return drop }
        let unfinished: [Position] = self.replaced + self.positions.values
        for position in unfinished where position.label.leg == leg && position.takenBy == nil {
            guard case .before(let table, let hook)? = position.checkpoint else { continue }
            let lost: [Position] = unfinished.filter { $0.checkpoint == position.checkpoint }
            return (position, .lost(in: table, hook, packets: lost.count, bytes: lost.map(\.packet.length).reduce(0, +)))
        }
        guard let position = self.latest[leg] else { return nil }
        if let rule = position.takenBy { return (position, .taken(by: rule)) }
        switch position.checkpoint {
        case .end(.input), .end(.postrouting): return (position, .passed)
        case .end: return (position, .unrouted)
        case let checkpoint: return (position, .vanished(in: checkpoint?.hook ?? .ingress))
        }
    }
}
