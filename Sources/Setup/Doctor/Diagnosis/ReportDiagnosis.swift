import AdminModel
import Support

/// What the other machines say of themselves: the checks `peers` and `versions`, and a part of `workers`. What is wrong on
/// another machine is only a warning on this one.
enum ReportDiagnosis {
    /// - Parameter reporting: the first of the workers that have findings.
    static func workers(_ reporting: Page<WorkerRow>?, isRunning: Bool = true) -> [Finding] {
        guard let reporting else {
            return isRunning ? [Finding(.workers, .skipped, "the server has not listed what the workers report")] : []
        }
        let rest: Int = reporting.total - reporting.rows.count
        let more = Finding(
            .workers, .warning, "\(rest) more report findings", remedy: "see gotunnelctl nodes --filter findings=true")
        return reporting.rows.flatMap { Self.findings($0.findings, of: $0.name, .workers).limited(to: 3) }
            + (rest > 0 ? [more] : [])
    }

    static func peers(_ daemon: DaemonFacts) -> [Finding] {
        guard let status = daemon.server else { return [] }
        // This server's own count is in the check `quorum`, and the others have seen the same elections.
        let hasElections: Bool = ServerStatus.warning(aboutElections: status.recentElections ?? 0) != nil
        // With fewer than three voters that run, the check `quorum` says what the leader reports.
        let hasThree: Bool = status.peers.count { $0.state == .alive && status.voters.contains($0.name) } >= 2
        return status.peers.flatMap { peer in
            let news: [ReportedFinding]? = peer.findings?.filter {
                !(hasElections && $0.subject == ReportedFinding.leadership) && (hasThree || $0.risk != .quorum)
            }
            return Self.findings(news, of: peer.name, .peers)
        }.limited()
    }

    static func versions(_ daemon: DaemonFacts) -> [Finding] {
        guard let status = daemon.server else { return [] }
        let workers: [VersionCount] = status.workerVersions
        var servers: [String: [String]] = [Version.exact(status.version, build: status.process.build): [status.name]]
        for peer in status.peers where peer.state == .alive {
            if let version = peer.version { servers[Version.exact(version, build: peer.build), default: []].append(peer.name) }
        }
        let versions: [String] = Set(servers.keys).union(workers.map(\.version)).sorted()
        guard versions.count > 1 else { return [Finding(.versions, .ok, "all that are online run \(versions[0])")] }
        let parts: [String] = versions.map { version in
            let count: Int = workers.filter { $0.version == version }.reduce(0) { $0 + $1.count }
            let machines: [String] = (servers[version] ?? []).sorted() + (count > 0 ? [counted(count, "worker")] : [])
            return "\(version) (\(machines.joined(separator: ", ")))"
        }
        return [
            Finding(
                .versions, .warning, "mixed: \(parts.joined(separator: ", "))",
                remedy: "finish the upgrade; gotunnelctl nodes shows which runs what")
        ]
    }

    private static func findings(_ reported: [ReportedFinding]?, of machine: String, _ check: Finding.Check) -> [Finding] {
        (reported ?? []).map { reported in
            var finding = Finding(check, .warning, about: machine, reported.text)
            finding.risk = reported.risk
            return finding
        }
    }
}
