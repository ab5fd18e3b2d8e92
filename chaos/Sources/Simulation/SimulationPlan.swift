import ClusterCore

/// The parameters of one simulator run.
package struct SimulationPlan: Sendable {
    package var seed: UInt64
    /// How many servers bootstrap the cluster; nil lets the seed choose 3 to 7.
    package var nodes: Int?
    /// How long faults are injected, in simulated time.
    package var duration: Duration
    /// A deliberate bug; effective only in builds with FAULTS.
    package var mutant: ClusterMutant?
    /// Records a trace, which is slow.
    package var traces: Bool
    /// Gets each of these lines as it is written.
    package var traceSink: (@Sendable (String) -> Void)?
    /// How long a port outlives its registration; nil: by the seed.
    package var retention: Duration?
    /// A script drives the run instead of random faults, clients and operators.
    package var isScripted = false

    package init(
        seed: UInt64, nodes: Int? = nil, duration: Duration = .seconds(600), mutant: ClusterMutant? = nil, traces: Bool = false
    ) {
        self.seed = seed
        self.nodes = nodes
        self.duration = duration
        self.mutant = mutant
        self.traces = traces
    }

    /// A run without random faults, clients or operators.
    package static func scripted(nodes: Int, seed: UInt64 = 1, mutant: ClusterMutant? = nil) -> SimulationPlan {
        var plan = SimulationPlan(seed: seed, nodes: nodes, mutant: mutant, traces: true)
        plan.isScripted = true
        return plan
    }
}
