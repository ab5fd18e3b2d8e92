import TestKit
import Workloads

/// A chaos test: a topology, a workload, a schedule of faults, and expectations. See `ScenarioReader`.
package struct Scenario: Sendable, Equatable {
    /// The file name without its extension.
    package var name: String
    package var title: String
    package var topology = TopologySpec()
    package var traffic = TrafficProfile()
    package var streams: StreamProfile?
    /// How long faults are injected; `--duration` overrides it.
    package var duration: Duration = .seconds(60)
    /// From the start of the workloads to the start of the schedule.
    package var warmup: Duration = .seconds(3)
    /// From the end of the schedule to the end of the workloads.
    package var settle: Duration = .seconds(10)
    package var faults: [FaultPlan] = []
    package var expectations: [Expectation] = []

    package init(name: String, title: String) {
        self.name = name
        self.title = title
    }
}

/// `topology:` of a scenario: the shape of the test cluster.
package struct TopologySpec: Sendable, Equatable {
    package var network = NetworkMode.loopback
    /// Whether the clients reach the apiservers as workers on the node network do; needs network namespaces.
    package var hasNodeNetwork = false
    /// With `etcd`, a three-member etcd is started too.
    package var engine = Topology.Engine.embedded
    package var servers = 3
    /// Servers that are configured but not started, for `replace_voter`.
    package var spares = 0
    package var clients = 2
    /// Additional idle clients, each with its own links, all in one process.
    package var fleet = 0
    package var links = 2
    /// Whether servers and clients run as systemd services, with their watchdogs. Needs root and the systemd sandbox.
    package var isSupervised = false
    /// Whether the programs must be built with fault hooks.
    package var needsFaultsBuild = false
    /// The size in bytes of each server's own state disk; nil uses the host's.
    package var disk: Int?
    /// The round-trip time between any two hosts; needs network namespaces.
    package var roundTrip: Duration = .zero
    /// Moves the apiservers to a host of their own whose packets are delayed by this, so that even a TCP handshake is slow.
    package var apiserverDelay: Duration?
    /// Whether clients reach the servers through a `FaultProxy`, with which `reset` works on loopback and without root.
    package var isProxied = false
    /// Whether one round-robin proxy stands before all servers. Implies `isProxied`.
    package var isBalanced = false
    /// Extra configuration lines for the `server` sections and for the service `apiserver`.
    package var serverLines: [String] = []
    package var serviceLines: [String] = []
    /// Extra configuration lines for the `client` sections.
    package var clientLines: [String] = []

    package init() {}
}
