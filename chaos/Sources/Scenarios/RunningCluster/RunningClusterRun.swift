import Foundation
import Settings
import Support
import TestKit
import Workloads

/// A scenario on a cluster that is in use. It starts no process there, and checks only what can be seen from outside.
package struct RunningClusterRun: Sendable {
    package let guardian: RunningGuard
    private let cluster: RunningCluster
    private let chaos: ChaosRun
    private let uncheckedCount: Int
    private let caller: any CommandCaller

    package init(_ chaos: ChaosRun, on cluster: RunningCluster, caller: any CommandCaller = ProgramCaller()) {
        var checkable = chaos
        checkable.scenario.expectations = chaos.scenario.expectations.filter(cluster.canCheck)
        self.chaos = checkable
        self.uncheckedCount = chaos.scenario.expectations.count - checkable.scenario.expectations.count
        self.cluster = cluster
        self.guardian = RunningGuard(cluster)
        self.caller = caller
    }

    /// The reasons to refuse the scenario.
    package var objections: [String] {
        // The operator consents to a list of faults with their times, which a sequence does not have.
        guard self.chaos.sequence.isEmpty else { return ["a fault with `times` cannot run on a running cluster: use `every`"] }
        let schedule = self.chaos.schedule
        guard schedule.isEmpty else { return self.guardian.objections(to: schedule) }
        return ["\(self.chaos.scenario.name) has no fault within \(DurationText.format(self.chaos.duration))"]
    }

    /// What the operator must see before consenting.
    package var announcement: [String] {
        let note = "\(self.uncheckedCount) expectations of the scenario cannot be checked on a running cluster and are left out."
        return self.guardian.announcement(
            of: self.chaos.schedule, title: self.chaos.scenario.title, lasting: self.chaos.totalDuration)
            + (self.uncheckedCount > 0 ? [note] : [])
    }

    /// Call this only with the operator's consent. Cancellation undoes the active fault.
    package func run() async throws -> ChaosOutcome {
        if let objection = self.objections.first { throw TestError(objection) }
        let connections = SharedConnections()
        let system = RunningClusterSystem(RunningHosts(cluster: self.cluster, caller: self.caller, sockets: connections.folder))
        do {
            try await system.preflight()
            let outcome = try await self.chaos.run(on: system)
            await connections.close(self.cluster, self.caller)
            return outcome
        } catch {
            await connections.close(self.cluster, self.caller)
            throw error
        }
    }
}

/// A running cluster as a `ChaosRun` sees it.
struct RunningClusterSystem: SystemUnderTest {
    let monitor: ClusterMonitor
    let executor: any FaultExecutor
    private let hosts: RunningHosts
    private let probe: ReadyProbe?

    init(_ hosts: RunningHosts) {
        let cluster = hosts.cluster
        self.hosts = hosts
        self.monitor = ClusterMonitor(
            hosts, servers: cluster.servers.map(\.name), clients: cluster.clients.map(\.name), interval: .milliseconds(500))
        self.executor = RunningClusterExecutor(hosts: hosts, monitor: self.monitor, runID: "\(getpid())")
        self.probe = cluster.probe.map { ReadyProbe($0, who: cluster.clients.first?.name ?? "probe") }
    }

    /// Verifies that the cluster is healthy, and that each unit runs the process behind the member's socket: otherwise a fault
    /// would hit a process that is not monitored.
    func preflight() async throws {
        let snapshot = await self.monitor.snapshot()
        if let problem = snapshot.healthProblems.first {
            throw TestError("\(self.hosts.cluster.name) is not healthy: \(problem)")
        }
        for polled in snapshot.servers + snapshot.clients {
            let (member, pid) = (try self.hosts.cluster.member(polled.name), polled.status?.process.pid ?? 0)
            let output = try await self.hosts.run(
                HostCommand(member, ["systemctl", "show", "--property=MainPID", "--value", member.unit]))
            let main = String(decoding: output, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
            guard main == "\(pid)" else {
                throw TestError(
                    "\(member.unit) on \(member.place) runs pid \(PrintableText.clean(main)), but \(member.socket) belongs to "
                        + "pid \(pid); correct unit: in the cluster file")
            }
        }
    }

    func startWorkloads() throws { try self.probe?.start() }
    func stopWorkloads() async { await self.probe?.stop() }
    func takeObservations() -> [Observation] { self.probe?.takeObservations() ?? [] }

    func disagreements() async -> [String] {
        let snapshot = await self.monitor.snapshot()
        return snapshot.healthProblems.isEmpty ? snapshot.disagreements : snapshot.healthProblems
    }

    func complete(_ history: inout History) {
        (history.usage, history.lives) = (self.hosts.processes.samples, self.hosts.processes.records)
    }
}

extension RunningCluster {
    /// Whether an expectation can be checked with the probe and the members' statuses alone.
    func canCheck(_ expectation: Expectation) -> Bool {
        switch expectation {
        case .failed(let kind, _): kind == .new && self.probe != nil
        // Latency is compared with the control.
        case .slowest(let kind, _), .p99(let kind, _): kind == .new && self.probe?.direct != nil
        case .longestSilence, .recovered: self.probe != nil
        case .leaderless, .oneLeaderPerTerm: self.servers.count > 1
        case .portsKept, .agreement, .restartedWithin, .openFiles, .memory, .allAlive: true
        // Only a test cluster has long streams, verified payloads and readable logs.
        case .latestEvent, .broken, .noFalseDeath, .noHarm, .cleanLogs, .streamsGoOn: false
        case .slowestOverMedian, .affectedStreams, .handoff, .dialHedges, .noDeaths, .deathDetected, .failover: false
        case .oneLeaderAtATime, .newPorts, .outageReported: false
        }
    }
}
