import AdminModel

/// The check `policy`: whether the servers allow clients the same.
enum PolicyDiagnosis {
    static func findings(_ daemon: DaemonFacts) -> [Finding] {
        guard let status = daemon.server else { return [Finding(.policy, .skipped, daemon.absence)] }
        let invalid = status.settingsProblem.map {
            Finding(.policy, .fault, $0, remedy: "upgrade this server, or correct them with gotunnelctl settings edit")
        }
        let differences = (status.policyDifferences ?? []).map {
            Finding(
                .policy, .warning, about: $0.server, $0.description,
                remedy: "make the files agree and reload, or move these keys to the cluster with gotunnelctl settings edit")
        }
        let absent = status.expectedPeers.filter { $0.state != .alive }.map(\.name)
        let agreement =
            if status.expectedPeers.isEmpty {
                Finding(.policy, .ok, "there is no other server")
            } else if absent.isEmpty {
                Finding(.policy, .ok, "the files of all servers agree")
            } else {
                Finding(.policy, .skipped, "cannot compare with \(absent.joined(separator: ", ")); the linked servers agree")
            }
        return ([invalid].compactMap(\.self) + differences).limited().orIfEmpty(agreement)
    }
}
