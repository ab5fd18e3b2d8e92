import AdminModel
import Settings

/// The check `quorum`, as one server sees it.
enum QuorumDiagnosis {
    /// - Parameter configuredEngine: assumed if the server does not report one.
    static func findings(_ daemon: DaemonFacts, configuredEngine: ClusterSettings.Engine) -> [Finding] {
        guard let status = daemon.server else { return [Finding(.quorum, .skipped, daemon.absence)] }
        guard status.role != .single else { return [Finding(.quorum, .ok, "a single server needs none")] }
        let engine = status.engine.flatMap(ClusterSettings.Engine.init) ?? configuredEngine
        let mismatch = status.engineWarning.map { [Finding(.quorum, .warning, $0)] } ?? []
        return (engine == .etcd ? [Self.etcd(status)] : Self.embedded(status)) + mismatch
    }

    private static func etcd(_ status: ServerStatus) -> Finding {
        guard let problem = status.waiting ?? (status.leader == nil ? "there is no leader" : nil) else {
            return Finding(.quorum, .ok, "\(status.leader ?? "") leads, through etcd")
        }
        return Finding(.quorum, .fault, problem, remedy: "check etcd's health and server.cluster.etcd")
    }

    private static func embedded(_ status: ServerStatus) -> [Finding] {
        guard !status.voters.isEmpty else { return [Self.unformed(status)] }
        let isVoter = status.voters.contains(status.name) && status.role != .learner
        let learner = Finding(.quorum, .warning, "this server has no vote", remedy: "run gotunnelctl cluster add \(status.name)")
        return [Self.majority(status)] + (isVoter ? [] : [learner])
    }

    private static func unformed(_ status: ServerStatus) -> Finding {
        guard !status.peers.isEmpty else {
            return Finding(
                .quorum, .fault, "this server has no cluster and no peers, as after the loss of its state",
                remedy: "start the other controllers; if there are none, run gotunnelctl cluster init and enrolment import")
        }
        let missing = status.peers.filter { $0.state != .alive }.map(\.name)
        return Finding(
            .quorum, .fault, "the cluster has not formed",
            remedy: missing.isEmpty
                ? "give all servers the same cluster.peers, and spell each cluster.advertise as it is there"
                : "it waits for \(missing.joined(separator: ", "))")
    }

    private static func majority(_ status: ServerStatus) -> Finding {
        let up = Set(status.peers.filter { $0.state == .alive || $0.state == .restarting }.map(\.name) + [status.name])
        let down = status.voters.filter { !up.contains($0) }
        let (total, needed) = (status.voters.count, status.voters.count / 2 + 1)
        let tally = "\(total - down.count) of \(counted(total, "voter")) reachable"
        let restore = "bring back \(down.joined(separator: ", "))"
        guard total - down.count >= needed else {
            return Finding(.quorum, .fault, "lost: \(tally), \(needed) needed", remedy: restore)
        }
        guard let leader = status.leader else {
            return Finding(
                .quorum, .fault, "no leader, although \(tally)",
                remedy: "if this lasts, run gotunnelctl doctor on the other servers")
        }
        guard down.isEmpty else {
            return Finding(
                .quorum, .warning, "\(leader) leads, \(tally)", remedy: "\(restore), or run gotunnelctl cluster remove")
        }
        guard total != 2 else {
            return Finding(.quorum, .warning, "\(leader) leads, but 2 voters tolerate no failure", remedy: "add a third server")
        }
        return Finding(.quorum, .ok, "\(leader) leads, \(tally)")
    }
}
