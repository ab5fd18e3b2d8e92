import Addresses
import AdminModel
import Settings
import Support

/// What the guard has dropped, by destination. Pure.
struct GuardDrops: Sendable {
    struct Key: Hashable, Sendable {
        let destination: IPAddress
        let kind: NodeRules.Dropped
    }

    private var recent = RecentCounts<Key>()
    /// Packets that the metrics have not counted yet.
    private var uncounted: Int = 0

    mutating func update(_ counters: [Key: Int], now: Instant) { self.uncounted += self.recent.update(counters, now: now) }

    /// Call after the kernel has got a new table and its routes. The guard drops a few packets while it has the table but not yet
    /// the routes, and those are no fault to report.
    mutating func restart(from counters: [Key: Int]) {
        self.uncounted += counters.values.reduce(0, +)
        self.recent.restart(from: counters)
    }

    mutating func takeUncounted() -> Int {
        defer { self.uncounted = 0 }
        return self.uncounted
    }

    /// The most frequent come first.
    func routes(_ state: KernelState) -> [NodeRoute] {
        guard !self.recent.counts.isEmpty else { return [] }
        let entries: [TunnelList.Entry] = [state.ipv4, state.ipv6].flatMap { $0?.list.entries ?? [] }
        let listed = RangeSet(entries.flatMap { $0.ranges + $0.keptRanges })
        var counts: [Group: Int] = [:]
        for (key, count) in self.recent.counts {
            let cause: String = Self.cause(of: key, isListed: listed.contains(key.destination), state.input)
            counts[Group(destination: key.destination, cause: cause), default: 0] += count
        }
        let sorted: [(key: Group, value: Int)] = counts.sorted {
            ($1.value, $0.key.destination.description) < ($0.value, $1.key.destination.description)
        }
        return sorted.map { group, count in
            let packets: String = count == 1 ? "1 packet" : "\(count) packets"
            let reason: String = "dropped \(packets) that would have left unencrypted: \(group.cause)"
            return NodeRoute(.guarded(group.destination), .guarded, reason)
        }
    }

    private struct Group: Hashable {
        let destination: IPAddress
        let cause: String
    }

    private static func cause(of key: Key, isListed: Bool, _ input: NodeInput) -> String {
        if isListed {
            return "the route into \(NodeNetworkSettings.interface) was missing or hidden; if it goes on, see ip rule"
        }
        if key.kind == .overlay, input.assignment.closedOverlays.contains(key.destination) {
            return "the overlay is sent to a worker's own address and not to its node address; run gotunnelctl doctor --nodes"
        }
        if input.isController {
            return "this controller has neither a link nor a private route there; if that machine is in its private network, "
                + "run ip route add \(key.destination) via ROUTER"
        }
        return switch key.kind {
        case .overlay: "the CNI's overlay is sent there, but no Node has that address; make the CNI use each Node's InternalIP"
        case .other:
            "a connection that began in the tunnel has outlived its entry in lan_hosts, or its Node; restart its program. "
                + "Or a DNAT rule sends a Node's packets there; delete that rule"
        }
    }
}
