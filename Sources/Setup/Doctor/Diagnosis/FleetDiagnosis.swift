import AdminModel

/// The check `workers`. What is wrong on another machine is only a warning on this one.
enum FleetDiagnosis {
    /// - Parameter unhealthy: the first of the cluster's unhealthy exposures; nil if the server has not listed them.
    static func findings(_ daemon: DaemonFacts, unhealthy: Page<ExposureRow>?) -> [Finding] {
        guard let status = daemon.server else { return [Finding(.workers, .skipped, daemon.absence)] }
        let workers: WorkerTotals = status.workers
        let unreached = status.unreachedPeers
        let doubt =
            unreached.isEmpty ? "" : "they may be linked to \(unreached.joined(separator: ", ")), out of reach; otherwise "
        let remedy =
            "start each that is off and run gotunnelctl doctor there; if one is gone for good, run gotunnelctl remove NAME"
        let offline = workers.warning.map { Finding(.workers, .warning, $0, remedy: doubt + remedy) }
        let kept: Finding? = workers.keptWarning.map {
            Finding(
                .workers, .warning, $0,
                remedy: "check the path from their network to every controller; if they are gone, run gotunnelctl remove NAME")
        }
        let exposures = (unhealthy?.rows ?? []).map {
            Finding(
                .workers, .warning, about: "exposure \($0.name) of \($0.client)", $0.reason ?? "unhealthy",
                remedy: $0.blockedOn == status.name ? nil : "run gotunnelctl doctor on \($0.client)")
        }
        let rest: Finding? =
            switch unhealthy.map({ $0.total - $0.rows.count }) {
            case nil: Finding(.workers, .skipped, "the server has not listed the exposures")
            case 0?: nil
            case let count?:
                Finding(.workers, .warning, "and \(count) more", remedy: "see gotunnelctl exposures --filter healthy=false")
            }
        return ([offline, kept].compactMap(\.self) + exposures + [rest].compactMap(\.self))
            .orIfEmpty(Finding(.workers, .ok, "\(counted(workers.online, "worker")) online, none offline, no exposure unhealthy"))
    }
}
