import Workloads

/// What a `ChaosRun` needs from a test cluster or a running cluster.
protocol SystemUnderTest: Sendable {
    var monitor: ClusterMonitor { get }
    var executor: any FaultExecutor { get }

    /// Returns when the traffic is flowing.
    func startWorkloads() async throws
    /// Also called after a failed start and in a cancelled task.
    func stopWorkloads() async
    /// The observations since the last call, the control's included.
    func takeObservations() -> [Observation]
    /// Why the cluster has not converged; empty once it has.
    func disagreements() async -> [String]
    /// Adds what is known of the processes and their logs.
    func complete(_ history: inout History) async throws
}

extension Observation {
    /// The observer of traffic that bypasses the tunnel, and the apiserver that serves it.
    static let control = "control"
    static let controlApiserver = "apiserver-control"

    var isControl: Bool { self.who == Self.control || self.who == Self.controlApiserver }
}
