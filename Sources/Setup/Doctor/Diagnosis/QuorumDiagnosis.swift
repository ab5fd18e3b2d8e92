import AdminModel
import Settings

/// The check `quorum`, as one server sees it.
enum QuorumDiagnosis {
    /// - Parameter configuredEngine: assumed if the server does not report one.
    static func findings(_ daemon: DaemonFacts, configuredEngine: ClusterSettings.Engine) -> [Finding] {
        guard let status = daemon.server else { return [Finding(.quorum, .skipped, daemon.absence)] }
        guard status.role != .single else { return [Finding(.quorum, .ok, "a single server needs none")] }
        if status.removed ?? false {
            return [Finding(.quorum, .fault, "this controller was removed from its cluster", remedy: "run gotunnelctl leave")]
        }
        if let split = status.split { return [Finding(.quorum, .fault, split.message, remedy: split.remedy)] }
        let engine = status.engine.flatMap(ClusterSettings.Engine.init) ?? configuredEngine
        let warnings: [String?] = [status.engineWarning, ServerStatus.warning(aboutElections: status.recentElections ?? 0)]
        return (engine == .etcd ? [Self.etcd(status)] : Self.embedded(status))
            + warnings.compactMap { $0.map { Finding(.quorum, .warning, $0) } }
    }

    private static func etcd(_ status: ServerStatus) -> Finding {
        guard let problem = status.waiting ?? (status.leader == nil ? "there is no leader" : nil) else {
            return Finding(.quorum, .ok, "\(status.leader ?? "") leads, through etcd")
        }
        return Finding(
            .quorum, .fault, problem,
            remedy: "check etcd's health, the network between it and this server, and server.cluster.etcd")
    }

    private static func embedded(_ status: ServerStatus) -> [Finding] {
        guard !status.voters.isEmpty else { return [Self.unformed(status)] }
        let lost = status.lostVotes ?? []
        let isLearner = !status.voters.contains(status.name) || status.role == .learner
        let others = lost.filter { $0 != status.name }.map {
            Finding(.quorum, .warning, about: $0, "it has lost its state, and with it its vote", remedy: Self.add($0))
        }
        let own = Finding(.quorum, .warning, "this server has no vote", remedy: Self.add(status.name))
        return [Self.majority(status, without: lost + (isLearner ? [status.name] : []))] + others + (isLearner ? [own] : [])
    }

    private static func add(_ name: String) -> String { "run gotunnelctl cluster add \(name)" }

    private static func unformed(_ status: ServerStatus) -> Finding {
        guard !status.peers.isEmpty else {
            return Finding(
                .quorum, .fault, "this server has no cluster and no peers, as after the loss of its state",
                remedy: ServerStatus.remedyForLostState)
        }
        let missing = status.peers.filter { $0.state != .alive }.map(\.name)
        return Finding(
            .quorum, .fault, "the cluster has not formed",
            remedy: missing.isEmpty
                ? "give all servers the same cluster.peers, and spell each cluster.advertise as it is there"
                : "it waits for \(missing.joined(separator: ", "))")
    }

    /// - Parameter voteless: servers that cannot vote, even if a voter has their name.
    private static func majority(_ status: ServerStatus, without voteless: [String]) -> Finding {
        let up = Set(status.peers.filter { $0.state == .alive || $0.state == .restarting }.map(\.name) + [status.name])
        let able = status.voters.filter { !voteless.contains($0) }
        let down = able.filter { !up.contains($0) }
        let total = status.voters.count
        let needed = status.voters.count / 2 + 1
        let present = able.count - down.count
        let tally = "\(present) of \(counted(total, "voter")) can vote"
        let restore = "bring back \(down.joined(separator: ", ")); if running, run gotunnelctl doctor there"
        guard present >= needed else {
            let recovery = "see \"Recover from a lost majority\" in docs/tasks/replace-a-controller.md"
            return Finding(.quorum, .fault, "lost: \(tally), \(needed) needed", remedy: able.count >= needed ? restore : recovery)
        }
        guard let leader = status.leader else {
            return Finding(
                .quorum, .fault, "no leader, although \(tally)",
                remedy: "if this lasts, check that this server reaches the leader, and run gotunnelctl doctor on the others")
        }
        guard down.isEmpty else {
            let removal = "run gotunnelctl remove \(down.count == 1 ? down[0] : "NAME")"
            return Finding(
                .quorum, .warning, "\(leader) leads, \(tally)", remedy: "\(restore); if gone for good, \(removal)")
        }
        // The findings about the lost votes have the remedy.
        guard able.count == total else { return Finding(.quorum, .warning, "\(leader) leads, \(tally)") }
        if let risk = status.findings?.first(where: { $0.risk == .quorum }), total != 2 {
            return Finding(.quorum, .warning, "\(leader) leads, but the quorum \(risk.message)")
        }
        guard total != 2 || status.acceptsTwoVoters ?? false else {
            return Finding(
                .quorum, .warning, "\(leader) leads, but 2 voters tolerate no failure",
                remedy: "add a third server, or set redundancy: {quorum: false} in the cluster settings")
        }
        return Finding(.quorum, .ok, "\(leader) leads, \(tally)")
    }
}
