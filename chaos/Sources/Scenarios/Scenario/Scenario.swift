import TestKit
import Workloads

/// A rehearsal: who is on the stage, which faults come when, for how long, and what must hold meanwhile. Read from a file in
/// `chaos/`; see `ScenarioReader`.
package struct Scenario: Sendable, Equatable {
    /// The file's name without its ending.
    package var name: String
    /// One line.
    package var title: String
    package var stage = StageLayout()
    package var traffic = TrafficLayout()
    /// How long the faults go on; `--duration` says otherwise.
    package var duration: Duration = .seconds(60)
    /// From the complete traffic to the first fault.
    package var warmup: Duration = .seconds(3)
    /// From the end of the faults to the end of the traffic.
    package var settle: Duration = .seconds(10)
    package var faults: [FaultPlan] = []
    package var promises: [Promise] = []

    package init(name: String, title: String) {
        self.name = name
        self.title = title
    }
}

/// Who is on the stage.
package struct StageLayout: Sendable, Equatable {
    package var network = NetworkMode.loopback
    package var servers = 3
    /// Servers that are configured and not started, to take another's place.
    package var spares = 0
    package var clients = 2
    /// Further clients without traffic, each with links of its own, in one process.
    package var fleet = 0
    package var links = 2
    /// Whether every server and client is a service of a genuine systemd (as root, in a sandbox of its own), with its watchdog.
    package var isSupervised = false
    /// Whether the programs must be a build that can break itself.
    package var needsFaultsBuild = false
    /// Bytes of the disk that every server has for its state; nil: that of the machine.
    package var disk: Int?
    /// Round trip between any two hosts; with namespaces only.
    package var roundTrip: Duration = .zero
    /// Further lines of the `server` sections and of the service `apiserver`, as in config.yaml.
    package var serverLines: [String] = []
    package var serviceLines: [String] = []
    /// Further lines of the `client` sections.
    package var clientLines: [String] = []

    package init() {}
}
