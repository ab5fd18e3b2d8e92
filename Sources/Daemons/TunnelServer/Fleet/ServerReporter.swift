import AdminModel
import ClusterAPI
import ClusterRecords
import Daemon
import NodeNetwork
import Support
import TunnelTransport
import TunnelWire

/// Makes this server's own `DaemonReport`.
struct ServerReporter: Sendable {
    let directory: ClusterDirectory
    let admission: Admission
    let services: ServiceRegistry
    let clusterSettings: Live<AppliedSettings>
    let nodeDevice: NodeDevice?
    let budget: MemoryBudget
    let certificates: CertificateWatch
    let split: Live<SplitVerdict>
    let loops: PerLoop<ServerLoop>
    let cluster: any ClusterEngine
    let store: RecordStore
    /// See `RestartWatch`.
    let restartRisks = Live<[DaemonReport.Finding]>([])
    /// What the `FleetMonitor` has found about the quorum and this server's clock.
    let clusterRisks = Live<[DaemonReport.Finding]>([])
    /// See `MetricsListener`.
    let metricsProblem = Live<String?>(nil)

    /// The findings for which the status has no key of its own.
    var machineFindings: [DaemonReport.Finding] {
        let elections: String? = ServerStatus.warning(aboutElections: self.directory.recentElections)
        let leadership: [DaemonReport.Finding] = elections.map { [DaemonReport.Finding(ReportedFinding.leadership, $0)] } ?? []
        let secret: [DaemonReport.Finding] = [self.store.records.rotationIsDue].compactMap(\.self).map {
            .init(
                "cluster secret", "the removed controller \($0) still knows it; repeat gotunnelctl remove \($0), which says why")
        }
        let metrics: [DaemonReport.Finding] = self.metricsProblem.current.map { [.init("cluster settings", $0)] } ?? []
        let own: [DaemonReport.Finding] = leadership + secret + metrics
        return self.restartRisks.current + self.clusterRisks.current + own
            + MachineFindings.current(
                network: self.nodeDevice?.report.status, budget: self.budget, certificates: self.certificates)
    }

    func voters() async -> QuorumWatch.Voters? {
        QuorumWatch.Voters(
            await self.cluster.view(), own: self.directory.name, isWaived: self.clusterSettings.current.acceptsTwoVoters)
    }

    func report() async -> DaemonReport {
        var findings: [DaemonReport.Finding] = []
        if let obstacle = self.admission.obstacle { findings.append(.init("", "accepts no clients: \(obstacle)")) }
        if let problem = self.clusterSettings.current.problem { findings.append(.init("cluster settings", problem)) }
        if let split = self.split.current.status { findings.append(.init("", split.message)) }
        for service in self.services.snapshot {
            for target in service.targets where target.hasFailed {
                findings.append(
                    .init("service \(service.settings.name)", "target \(target.address) is down: \(target.reason ?? "")"))
            }
        }
        return DaemonReport(findings: findings + self.machineFindings, paths: await self.paths())
    }

    /// To the other servers. Each event loop has sessions of its own with them.
    private func paths() async -> [DaemonReport.Path] {
        let measured: [[(ServerName, PathMeasurement)]] = await self.loops.map { loop in
            loop.relay.sessions.compactMap { name, driver in driver.measurements.sent.map { (name, $0) } }
        }
        return Dictionary(grouping: measured.joined(), by: \.0).compactMap { name, all in
            all.map(\.1).mostTelling.map { DaemonReport.Path(to: name, $0) }
        }
    }
}
