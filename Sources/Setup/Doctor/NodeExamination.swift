import Addresses
import AdminModel
import Intercept
import Provisioning
import Settings

/// The checks of a machine's pods, and of the other software on it.
struct NodeExamination: Sendable {
    let daemon: DaemonFacts
    /// Nil without Kubernetes.
    let intercept: InterceptSettings?
    let needs: FirewallNeeds
    let stateDirectory: String
    let isRoot: Bool
    let timeout: Duration

    /// - Parameter remotePods: see `WorkloadProbe`.
    func findings(remotePods: [HostPort] = []) async -> [Finding] {
        var (findings, routes) = ([Finding](), [RouteRow]())
        let hasNodeNetwork = self.needs.nodeNetwork != nil
        if hasNodeNetwork {
            let probe = NodeNetworkProbe(daemon: self.daemon, stateDirectory: self.stateDirectory, timeout: self.timeout)
            findings = NodeNetworkDiagnosis.findings(await probe.facts(), role: self.daemon.role)
        }
        if let intercept, intercept.includesPods {
            let facts = await PodNetworkProbe(
                settings: intercept, daemon: self.daemon, isRoot: self.isRoot, timeout: self.timeout
            ).facts()
            // With the node network, the CNI carries what the pod network does not.
            if case .routes(let rows, _, _) = facts, !hasNodeNetwork { routes = rows }
            findings += PodNetworkDiagnosis.findings(facts, mark: intercept.mark)
        }
        let hasWorkloads = self.intercept?.isEnabled == true || hasNodeNetwork
        guard self.isRoot else {
            return findings
                + (hasWorkloads ? [Finding(.workloads, .skipped, "only root can enter a pod's network namespace")] : [])
        }
        let diagnosis = WorkloadDiagnosis(
            neighbours: await NeighbourProbe.facts(role: self.daemon.role, needs: self.needs, intercept: self.intercept),
            needs: self.needs,
            reachesPods: self.intercept?.includesPods == true || hasNodeNetwork,
            podCIDRs: routes.compactMap { CIDR($0.destination) },
            unrouted: routes.filter { $0.state == .refused }.compactMap { CIDR($0.destination) })
        guard hasWorkloads else { return findings + diagnosis.firewall }
        guard self.daemon.status != nil else {
            return findings + [Finding(.workloads, .skipped, self.daemon.absence)] + diagnosis.firewall
        }
        let near = routes.filter { !$0.isTunnelled }.compactMap { CIDR($0.destination) }
        let probe = WorkloadProbe(
            reachesPods: diagnosis.reachesPods, isRouted: hasNodeNetwork, remotePods: remotePods,
            isNear: { address in hasNodeNetwork ? HostNetworks.isOnLink(address) : near.contains { $0.contains(address) } },
            timeout: self.timeout)
        return findings + diagnosis.workloads(await probe.facts()) + diagnosis.firewall
    }
}
