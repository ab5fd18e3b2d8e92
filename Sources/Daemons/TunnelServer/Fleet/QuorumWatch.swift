import ClusterAPI
import Support
import TunnelWire

/// Decides whether the loss of one controller would end the quorum. Sans-IO.
struct QuorumWatch {
    struct Voters {
        var own: ServerName
        var isLeader: Bool
        var all: [ServerName]
        /// Those that run and have their state, perhaps including this server.
        var able: Set<ServerName>
        /// The peers with a control link. Gossip calls a peer alive as long as any server hears it.
        var linked: Set<ServerName>
        var isWaived = false
    }

    /// Longer than a controller's restart.
    static let gracePeriod: Duration = .seconds(15)

    private var atRiskSince: Instant?

    /// - Parameter voters: nil where there is no quorum of gotunnel's own.
    mutating func problem(with voters: Voters?, now: Instant) -> String? {
        let problem: String? = voters.flatMap(Self.problem)
        self.atRiskSince = problem == nil ? nil : self.atRiskSince ?? now
        return self.atRiskSince.flatMap { now - $0 < Self.gracePeriod ? nil : problem }
    }

    /// Only the leader speaks of the whole cluster, so that one cause is one finding.
    private static func problem(with voters: Voters) -> String? {
        guard voters.all.count > 1, voters.able.contains(voters.own) else { return nil }
        let needed: Int = voters.all.count / 2 + 1
        let others: Set<ServerName> = voters.able.subtracting([voters.own])
        let unlinked: [ServerName] = others.subtracting(voters.linked).sorted()
        let heard: [ServerName] = others.intersection(voters.linked).sorted()
        if !unlinked.isEmpty, heard.count < needed, !heard.isEmpty {
            return
                "depends on \(Self.list(heard)), because this server has no link to \(Self.list(unlinked)); open the controllers' "
                + "port between them"
        }
        guard voters.isLeader, voters.able.count == needed else { return nil }
        let dependence = "depends on each of \(Self.list(voters.able.sorted()))"
        let missing: [ServerName] = voters.all.filter { !voters.able.contains($0) }
        guard missing.isEmpty else { return "\(dependence), while \(Self.list(missing)) cannot vote; run gotunnelctl doctor" }
        return voters.isWaived
            ? nil : "\(dependence); add a third controller, or set redundancy: {quorum: false} in the cluster settings"
    }

    private static func list(_ names: [ServerName]) -> String { PrintableText.list(names, limit: 3) }
}

extension QuorumWatch.Voters {
    /// Nil with etcd, and while there is no leader, which has a finding of its own.
    init?(_ view: ClusterView, own: ServerName, isWaived: Bool) {
        guard let all = view.servers(under: .embedded), let leader = view.leadership?.leader else { return nil }
        let running: [ServerName] = view.members.filter { $0.state == .alive || $0.state == .restarting }.map(\.name) + [own]
        self.init(
            own: own, isLeader: leader == own, all: all, able: Set(all).intersection(running).subtracting(view.lostVotes),
            linked: view.linked, isWaived: isWaived)
    }
}
