import Addresses
import AdminModel
import Provisioning
import Settings

/// The checks of a machine's pods, and of the other software on it.
struct NodeExamination: Sendable {
    let daemon: DaemonFacts
    /// Nil without Kubernetes.
    let intercept: InterceptSettings?
    let needs: FirewallNeeds
    let isRoot: Bool
    let timeout: Duration

    /// - Parameter remotePods: see `WorkloadProbe`.
    func findings(remotePods: [HostPort] = []) async -> [Finding] {
        var (findings, routes) = ([Finding](), [RouteRow]())
        if let intercept, intercept.includesPods {
            let facts = await PodNetworkProbe(
                settings: intercept, daemon: self.daemon, isRoot: self.isRoot, timeout: self.timeout
            ).facts()
            if case .routes(let rows, _, _) = facts { routes = rows }
            findings = PodNetworkDiagnosis.findings(facts, mark: intercept.mark)
        }
        let hasWorkloads = self.intercept?.isEnabled == true
        guard self.isRoot else {
            return findings
                + (hasWorkloads ? [Finding(.workloads, .skipped, "only root can enter a pod's network namespace")] : [])
        }
        let diagnosis = WorkloadDiagnosis(
            neighbours: await NeighbourProbe.facts(role: self.daemon.role, needs: self.needs, intercept: self.intercept),
            needs: self.needs,
            reachesPods: self.intercept?.includesPods == true, podCIDRs: routes.compactMap { CIDR($0.destination) },
            unrouted: routes.filter { $0.state == .refused }.compactMap { CIDR($0.destination) })
        guard hasWorkloads else { return findings + diagnosis.firewall }
        guard self.daemon.status != nil else {
            return findings + [Finding(.workloads, .skipped, self.daemon.absence)] + diagnosis.firewall
        }
        let near = routes.filter { !$0.isTunnelled }.compactMap { CIDR($0.destination) }
        let probe = WorkloadProbe(
            reachesPods: diagnosis.reachesPods, remotePods: remotePods,
            isNear: { address in near.contains { $0.contains(address) } }, timeout: self.timeout)
        return findings + diagnosis.workloads(await probe.facts()) + diagnosis.firewall
    }
}
