import Addresses
import AdminModel
import Settings
import Support

/// What was not let into the cluster from outside, by interface. Pure.
struct OutsideRefusals: Sendable {
    struct Key: Hashable, Sendable {
        let source: IPAddress
        /// The index of the interface that leads back to the source; nil if there is no route.
        let interface: UInt32?
        let kind: NodeRules.Refused
    }

    private struct Group: Hashable {
        let interface: String?
        let kind: NodeRules.Refused
    }

    var recent = RecentCounts<Key>()

    /// An interface that has been admitted since has none any more.
    func routes(_ plan: NodePlan) -> [NodeRoute] {
        let groups: [Group: [(key: Key, value: Int)]] = Dictionary(grouping: self.recent.counts) { key, _ in
            Group(interface: key.interface.flatMap { plan.facts.interfaceNames[$0] }, kind: key.kind)
        }
        let routes: [NodeRoute] = groups.compactMap { group, counts in
            let entry: InterfaceRoles.Entry? = plan.roles.entries.first { $0.name == group.interface }
            guard entry?.role ?? .outside == .outside,
                let busiest = counts.max(by: { ($0.value, "\($1.key.source)") < ($1.value, "\($0.key.source)") })
            else { return nil }
            let senders: String = "\(busiest.key.source)" + (counts.count > 1 ? " and others" : "")
            return Self.route(group.kind, of: counts.map(\.value).reduce(0, +), from: senders, on: entry)
        }
        return routes.sorted { Self.rank(of: $0) < Self.rank(of: $1) }
    }

    private static func rank(of route: NodeRoute) -> (String, String) {
        (route.problem?.subject ?? "", route.problem?.message ?? "")
    }

    /// Only some interfaces may have the wrong role. On the others, refusing strangers is the daily work, and
    /// advice to admit them would be dangerous.
    private static func route(
        _ kind: NodeRules.Refused, of count: Int, from senders: String, on entry: InterfaceRoles.Entry?
    ) -> NodeRoute {
        let packets: String = count == 1 ? "1 packet" : "\(count) packets"
        let event: String =
            switch kind {
            case .routed: "refused \(packets) that \(senders) routed into the cluster"
            case .overlay: "refused \(packets) that \(senders) sent to the overlay's port"
            case .bypassed: "passed \(packets) of \(senders) on to a Node or a listed host unencrypted, outside the tunnel"
            }
        let name: String = entry?.name ?? "INTERFACE"
        guard kind != .overlay, let role = entry?.likelyRole else {
            let advice =
                "nothing needs to be done, unless you trust every machine there: interfaces: {lan: [\(name)]} admits them all"
            return NodeRoute(.other("from \(entry?.name ?? "outside")", via: .outside), .refusedStrangers, "\(event); \(advice)")
        }
        let otherwise: String =
            kind == .bypassed ? "listing it as outside ends this warning, but encrypts nothing" : "if not, list it as outside"
        let advice: String =
            "if every machine there may use the cluster, \(NodeRoute.advice(toList: name, as: role)); \(otherwise)"
        return NodeRoute(.other("from \(name)", via: .interface), .refusedNeighbours, "\(event); \(advice)")
    }
}
