import AdminClient
import Provisioning
import Support

/// The last steps of a join on a machine that was a Node before. Its kubelet has been given the node address by then, and its pods
/// still take their own way to the cluster.
struct EndOfTrial: Sendable {
    let machine: Machine
    let node: String
    let servers: WorkerRequests
    let address: @Sendable () async throws -> NodeIP

    /// The servers look at the Node every second.
    private static let noticeTime: Duration = .seconds(3)
    /// A restarted kubelet or agent reports its address within this time.
    private static let reportTime: Duration = .seconds(30)

    var steps: [Step] { [.task(CNIPod.summary, self.restartCNI), .task("move the Node into the node network", self.move)] }

    @Sendable private func restartCNI() async throws -> Outcome {
        guard try await !self.hasEnded(within: .zero), let pod = CNIPod(on: self.machine, node: self.node) else {
            return .unchanged
        }
        let address: NodeIP = try await self.address()
        let outcome: Outcome = await pod.restart { $0 == address.ipv4 }
        // The old way serves until the new pod has announced the address.
        if outcome == .done { _ = try await self.hasEnded(within: Self.noticeTime) }
        return outcome
    }

    @Sendable private func move() async throws -> Outcome {
        guard try await !self.hasEnded(within: .zero) else { return .unchanged }
        try await self.servers.passTrial()
        let isReporting: Bool = self.machine.isKubernetesNode && NodeAgent.isRunning
        guard try await !self.hasEnded(within: isReporting ? Self.reportTime : Self.noticeTime) else { return .done }
        return .warned(
            "Its Node keeps its own way to the cluster until its kubelet reports the InternalIP \(try await self.address().ipv4)."
        )
    }

    private func hasEnded(within timeout: Duration) async throws -> Bool {
        let admin = AdminClient(socket: self.machine.adminSocket(of: .client))
        let deadline: ContinuousClock.Instant = .now + timeout
        while try await admin.nodeNetwork().isOnTrial {
            guard .now < deadline, await Task.pause(for: .milliseconds(200)) else { return false }
        }
        return true
    }
}
