import Addresses
import AdminModel
import Support

/// What the chains of `NodeRules+Entry` have dropped, by interface. Pure.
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

    /// An interface that has been admitted since has no row any more.
    func rows(_ plan: NodePlan) -> [RouteRow] {
        let groups: [Group: [(key: Key, value: Int)]] = Dictionary(grouping: self.recent.counts) { key, _ in
            Group(interface: key.interface.flatMap { plan.facts.interfaceNames[$0] }, kind: key.kind)
        }
        let rows: [RouteRow] = groups.compactMap { group, counts in
            guard group.interface.map({ plan.roles.role(of: $0) == .outside }) ?? true,
                let busiest = counts.max(by: { ($0.value, "\($1.key.source)") < ($1.value, "\($0.key.source)") })
            else { return nil }
            let total: Int = counts.map(\.value).reduce(0, +)
            let packets: String = total == 1 ? "1 packet" : "\(total) packets"
            let senders: String = "\(busiest.key.source)" + (counts.count > 1 ? " and others" : "")
            let target: String = group.kind == .routed ? "routed into the cluster" : "sent to the overlay's port"
            let name: String = group.interface ?? "INTERFACE"
            let reason: String =
                "refused \(packets) that \(senders) \(target) from outside; only if every machine there may use the cluster, "
                + "add interfaces: {lan: [\(name)]} under kubernetes in this machine's file, and run gotunnelctl reload"
            return RouteRow("from \(group.interface ?? "outside")", via: .interface, state: .refused, reason: reason)
        }
        return rows.sorted { ($0.destination, $0.reason ?? "") < ($1.destination, $1.reason ?? "") }
    }
}
