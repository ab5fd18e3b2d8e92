import Kubernetes
import Netlink
import Provisioning

/// Restarts a running agent of k3s or RKE2, and sees whether it comes back.
struct AgentProcess: Sendable {
    let unit: String

    /// RKE2 may take a minute. Kubernetes evicts a silent Node's pods after five.
    private static let startTimeout: Duration = .seconds(120)
    private static let settleTime: Duration = .seconds(5)
    /// One exit may be chance.
    private static let exitLimit: Int = 2

    /// Nil unless systemd runs the service, or keeps starting it.
    init?(_ service: SystemdService?, on machine: Machine) async {
        guard let service, machine.usesSystemd, machine.root.isEmpty else { return nil }
        self.unit = service.name
        guard await self.state.hasPrefix("activ") else { return nil }
    }

    /// An active unit alone proves nothing: the agent checks its kubelet's arguments only once it has reached its server.
    var works: Bool {
        get async {
            guard await self.state == "active\n" else { return false }
            // Without an answer from the kernel, the unit's state has to do.
            return (try? BoundSocket.all(.tcp))?.contains { $0.port == Node.defaultKubeletPort } ?? true
        }
    }

    func beginRestart() async throws { try await Subprocess.output(of: ["systemctl", "restart", "--no-block", self.unit]) }

    /// Returns whether it then works for `settleTime` without a break.
    func restart() async throws -> Bool {
        // The settings were judged by the unit on disk.
        try await Subprocess.output(of: ["systemctl", "daemon-reload"])
        let deadline: ContinuousClock.Instant = .now + Self.startTimeout
        // This waits until the old process is gone. Whether the new one works is found out below.
        _ = try? await Subprocess.run(["systemctl", "restart", self.unit], timeout: Self.startTimeout)
        // systemd keeps the count of a unit that was waiting for its next start.
        let earlierExits: Int = await self.exits
        var lastFailure: ContinuousClock.Instant = .now
        while .now - lastFailure < Self.settleTime {
            try await Task.sleep(for: .milliseconds(250))
            if await self.works { continue }
            lastFailure = .now
            guard .now < deadline, await self.exits < earlierExits + Self.exitLimit else { return false }
        }
        return true
    }

    private var state: String {
        // A systemctl that cannot be run manages nothing.
        get async { (try? await Subprocess.run(["systemctl", "is-active", self.unit]).output) ?? "" }
    }

    /// How often systemd has started it again by itself.
    private var exits: Int {
        get async {
            // Without the number, only the timeout ends the wait.
            let output: String? = try? await Subprocess.output(of: [
                "systemctl", "show", "--property=NRestarts", "--value", self.unit,
            ])
            return output.flatMap { Int($0.filter(\.isNumber)) } ?? 0
        }
    }
}
