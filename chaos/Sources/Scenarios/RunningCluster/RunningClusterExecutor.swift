import Settings
import TestKit
import Workloads

/// Injects faults into a running cluster with its hosts' systemd, nftables and gotunnelctl: one at a time, only while the
/// cluster is healthy, and each behind a timer on the host that undoes it.
struct RunningClusterExecutor: FaultExecutor {
    let allowsOverlap = false
    let hosts: RunningHosts
    let monitor: ClusterMonitor
    /// Makes the names of this run's timers and tables unique.
    let runID: String
    /// How long a victim may take to be ready, and the cluster to be healthy.
    var recoveryTimeout = Duration.seconds(60)

    var candidates: TargetCandidates {
        TargetCandidates(
            servers: self.hosts.cluster.servers.map(\.name), clients: self.hosts.cluster.clients.map(\.name), apiservers: [])
    }

    /// Every member has just responded, but over a slow ssh too late for the monitor's recorded views.
    var verifiedView: ClusterView? { self.monitor.lastResponses }

    func waitUntilSafe() async throws {
        let deadline = ContinuousClock.now + self.recoveryTimeout
        while let problem = await self.monitor.snapshot().healthProblems.first {
            try Task.checkCancellation()
            guard ContinuousClock.now < deadline else {
                let state = "\(self.hosts.cluster.name) is still unhealthy after \(DurationText.format(self.recoveryTimeout))"
                throw FaultError.unsafe("no further faults, because \(state): \(problem)")
            }
            try await Task.sleep(for: .milliseconds(250))
        }
    }

    func inject(_ fault: ResolvedFault) async throws -> Undo? {
        if let refusal = RunningGuard(self.hosts.cluster).refusal(of: fault) { throw FaultError.skipped(refusal) }
        self.hosts.processes.faultBegan(on: fault.victims)
        var steps = FaultSteps()
        do {
            steps = try FaultCommands(cluster: self.hosts.cluster, run: self.runID).steps(fault, linked: self.linkedServers)
            try await self.begin(steps)
        } catch {
            defer { self.hosts.processes.faultEnded(on: fault.victims) }
            let failures = await self.undo(steps)
            let reason = (["\(error)"] + failures).joined(separator: "; ")
            throw failures.isEmpty ? FaultError.inconclusive(reason) : FaultError.unsafe(reason)
        }
        guard steps.end.isEmpty else { return { [steps] in try await self.finish(fault, steps) } }
        try await self.finish(fault, steps)
        return nil
    }

    /// The active server first.
    private func linkedServers(of name: String) -> [String] {
        guard let client = self.verifiedView?.clients.first(where: { $0.name == name }) else { return [] }
        return client.linked.filter { $0 == client.active } + client.linked.filter { $0 != client.active }
    }

    private func begin(_ steps: FaultSteps) async throws {
        guard !steps.end.isEmpty else {
            // A restart or an upgrade returns only when the service is up again.
            for command in steps.begin { try await self.hosts.run(command, timeout: .seconds(120)) }
            return
        }
        // Shielded from cancellation: a command killed here could still run on the host, after its undo.
        try await Task {
            for (safeguard, command) in zip(steps.safeguards, steps.begin) {
                try await self.hosts.run(safeguard)
                try await self.hosts.run(command)
            }
        }.value
    }

    private func finish(_ fault: ResolvedFault, _ steps: FaultSteps) async throws {
        defer { self.hosts.processes.faultEnded(on: fault.victims) }
        let failures = await self.undo(steps)
        guard failures.isEmpty else { throw FaultError.unsafe(failures.joined(separator: "; ")) }
        do {
            for name in fault.victims { try await self.hosts.waitUntilReady(name, within: self.recoveryTimeout) }
        } catch {
            throw FaultError.inconclusive("\(error)")
        }
    }

    /// Runs every undo command, even in a cancelled task, and returns the failures. After a failure the safeguards stay armed.
    private func undo(_ steps: FaultSteps) async -> [String] {
        await Task {
            var failures: [String] = []
            for command in steps.end {
                do { try await self.hosts.run(command) } catch {
                    let retry = "the host retries \(DurationText.format(FaultCommands.grace)) after the fault's scheduled end"
                    failures.append("not undone: \(error); \(retry)")
                }
            }
            // Stopping a timer fails if it has fired already.
            for command in steps.dismissals where failures.isEmpty { _ = try? await self.hosts.run(command) }
            return failures
        }.value
    }
}
